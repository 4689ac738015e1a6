// DesiredMembership.swift: which members should vote and which should leave under automatic membership.
// Belongs here: the two rules. Never here: whether a change is safe now (ReconfigurationRules.swift), making it
// (Replica+ScaleDown.swift).
//
// A member is never removed for being unresponsive, missing from DNS or told to stop: all of these also happen in a
// partition or a rolling update. Only members outside the desired cluster size are removed.

package import Storage

/// The desired cluster size.
package struct DeclaredMembers: Equatable, Sendable {
    /// 0 for any number.
    package let count: Int
    /// The numbers of the pods that are to run; nil where no StatefulSet said so.
    package let pods: Range<Int64>?

    package static let anyNumber = DeclaredMembers(count: 0)

    package init(count: Int, pods: Range<Int64>? = nil) {
        (self.count, self.pods) = (count, pods)
    }

    /// Reads what was declared last.
    ///
    /// A release that knows no numbers of pods may have noted the count, or an operator's word: so those that are to
    /// run are counted from the first one, and only where the version is a StatefulSet's.
    package init(_ meta: MetaTable) throws(StorageError) {
        let count = max(0, try meta.value(.declaredMembers) ?? 0)
        let start = try meta.value(.declaredPodsStart) ?? 0
        let isByStatefulSet = try meta.value(.declaredVersion) ?? 0 > 0
        let (end, overflows) = start.addingReportingOverflow(count)
        self.count = Int(clamping: count)
        pods = isByStatefulSet && start > 0 && !overflows ? start - 1..<end - 1 : nil
    }
}

/// The current members and the desired cluster size.
package struct DesiredMembership: Sendable {
    package let members: [MemberRow]
    package let declared: DeclaredMembers

    package init(members: [MemberRow], declared: DeclaredMembers) {
        (self.members, self.declared) = (members, declared)
    }

    /// Those beyond the declared number, the first to leave first.
    ///
    /// Names count as people and StatefulSets number them: n-2 comes before n-10. So with members n-0 to n-4 the last
    /// ones leave, and one whose number is below the declared one never does.
    ///
    /// A pod that Kubernetes stops is beyond it even if there are not that many members yet: it would be missed as a
    /// voter, and those that are to run may be about to join.
    package var surplus: [MemberRow] {
        guard declared.count > 0 else { return [] }
        let ordered = members.sorted { Self.isBefore($0, $1) }
        var freeSlots = declared.count
        return ordered.filter { member in
            guard !isStopped(member), freeSlots > 0 else { return true }
            freeSlots -= 1
            return false
        }.reversed()
    }

    /// Who is to leave next; nil for nobody, or nobody yet.
    ///
    /// - Parameters:
    ///   - down: those that have no connection with the leader.
    ///   - responsive: those that answer it.
    package func nextToRemove(down: [UInt64], responsive: [UInt64]) -> MemberRow? {
        let surplus = surplus
        // Without those that are down fewer have to agree to the next removal.
        if let member = surplus.first(where: { down.contains($0.id) }) { return member }
        guard let next = surplus.first, next.role == .voter else { return surplus.first }
        // Whoever is about to vote does so first: else one voter fewer could be lost meanwhile. But those that go end
        // some time, ready or not, and must not take a quorum along.
        let nextToRemove = surplus.map(\.id)
        let staying = members.filter { !nextToRemove.contains($0.id) }
        let isMajorityStaying = staying.count { $0.role == .voter } > surplus.count { $0.role == .voter }
        guard isMajorityStaying else { return next }
        let responsiveStaying = staying.filter { responsive.contains($0.id) }
        let isGrowing =
            responsiveStaying.contains { $0.role == .joining }
            || nextToPromote(among: responsiveStaying.filter { $0.role == .learner }.map(\.id)) != nil
        return isGrowing ? nil : next
    }

    /// Whether a member is a pod that the StatefulSet no longer has.
    private func isStopped(_ member: MemberRow) -> Bool {
        guard let pods = declared.pods, let dash = member.name.lastIndex(of: "-"),
            let ordinal = Int64(member.name[dash...].dropFirst())
        else { return false }
        return !pods.contains(ordinal)
    }

    /// Whether all members that have started are named as the pods of one StatefulSet.
    ///
    /// Else its number of pods is not that of the members: some may belong to another one.
    package func matches(statefulSet name: String) -> Bool {
        members.allSatisfy { member in
            let ordinal = member.name.dropFirst(name.count + 1)
            return member.name.isEmpty
                || member.name.hasPrefix("\(name)-") && UInt64(ordinal) != nil
        }
    }

    /// Whether a member of this name would be beyond the declared number as soon as it joined.
    package func isSurplus(joining name: String) -> Bool {
        // Behind a member of the same name: else it would come, go, and come again.
        let row = MemberRow(id: .max, name: name, peerURLs: [], clientURLs: [], role: .learner)
        return DesiredMembership(members: members + [row], declared: declared).surplus.contains {
            $0.id == .max
        }
    }

    /// The learner that is to vote next, of those that have caught up; nil for none.
    ///
    /// A fourth voter would only be one more that has to agree: it waits as a learner until there is a fifth, or until
    /// a voter goes.
    package func nextToPromote(among ready: [UInt64]) -> UInt64? {
        let leaving = surplus.map(\.id)
        let ready = ready.filter { !leaving.contains($0) }
        let voters = members.count { $0.role != .learner && !leaving.contains($0.id) }
        guard voters.isMultiple(of: 2) || ready.count > 1 else { return nil }
        return ready.first
    }

    private static func isBefore(_ left: MemberRow, _ right: MemberRow) -> Bool {
        // One that was added by hand and never started goes first.
        guard left.name.isEmpty == right.name.isEmpty else { return right.name.isEmpty }
        let (first, second) = (parts(of: left.name), parts(of: right.name))
        for (one, other) in zip(first, second) where one != other {
            if let number = Int(one), let next = Int(other), number != next { return number < next }
            return one < other
        }
        return (first.count, left.id) < (second.count, right.id)
    }

    /// A name in runs of digits and of everything else.
    private static func parts(of name: String) -> [String] {
        var parts: [String] = []
        for character in name {
            let isDigit = character.isASCII && character.isNumber
            if let last = parts.last?.last, (last.isASCII && last.isNumber) == isDigit {
                parts[parts.count - 1].append(character)
            } else {
                parts.append(String(character))
            }
        }
        return parts
    }
}
