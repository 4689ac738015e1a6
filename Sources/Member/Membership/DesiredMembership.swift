// DesiredMembership.swift: which members should vote and which should leave under automatic membership.
// Belongs here: the promotion and removal rules. Never here: whether a change is safe now (ReconfigurationRules.swift),
// executing it (MemberTracker+ScaleDown.swift).
//
// A member is never removed for being unresponsive, missing from DNS or told to stop: all of these also happen in a
// partition or a rolling update. Only members outside the desired cluster size are removed.

package import Raft
package import Storage

/// The desired cluster size.
package struct DeclaredMembers: Equatable, Sendable {
    /// The desired number of members; 0 if unrestricted.
    package let count: Int
    /// The pod ordinals that should be running; nil if the size did not come from a StatefulSet.
    package let pods: Range<Int64>?

    package static let anyNumber = DeclaredMembers(count: 0)

    package init(count: Int, pods: Range<Int64>? = nil) {
        self.count = count
        self.pods = pods
    }

    /// Reads the most recently declared size.
    ///
    /// An operator, or an older release that does not know pod ordinals, may have updated only the count, so the end of
    /// `pods` is computed from the count. Only a count from a StatefulSet is stored with a version; without a version,
    /// `pods` is nil.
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
        self.members = members
        self.declared = declared
    }

    /// The members in excess of the desired size, in order of removal.
    ///
    /// Names are in natural sort order (n-2 before n-10), so the highest ordinals leave first.
    ///
    /// A pod that the StatefulSet no longer has is surplus even if the cluster is below the desired size. Kubernetes is
    /// stopping that pod, so it would become an unavailable voter, and could take the slot of a pod about to join.
    package var surplus: [MemberRow] {
        guard declared.count > 0 else { return [] }
        let ordered = members.sorted { Self.isBefore($0, $1) }
        var freeSlots = declared.count
        return ordered.filter { member in
            guard !isOutsideStatefulSet(member), freeSlots > 0 else { return true }
            freeSlots -= 1
            return false
        }.reversed()
    }

    /// The next member to remove; nil if none should be removed now.
    ///
    /// - Parameters:
    ///   - down: the members that are not connected to the leader.
    ///   - responsive: the members that respond to the leader and may vote.
    package func nextToRemove(down: [MemberID], responsive: [MemberID]) -> MemberRow? {
        let surplus = surplus
        // Remove disconnected members first, which shrinks the quorum for the next removal.
        if let member = surplus.first(where: { down.contains($0.member) }) { return member }
        guard let next = surplus.first, next.role == .voter else { return surplus.first }
        // Wait for pending promotions, or the cluster would temporarily tolerate one failure fewer. But wait only if
        // the voters that stay are a majority: surplus members eventually stop even if they are not removed, and would
        // then take the quorum with them.
        let nextToRemove = surplus.map(\.member)
        let staying = members.filter { !nextToRemove.contains($0.member) }
        let isMajorityStaying =
            staying.count { $0.role == .voter } > surplus.count { $0.role == .voter }
        guard isMajorityStaying else { return next }
        let responsiveStaying = staying.filter { responsive.contains($0.member) }
        let isGrowing =
            responsiveStaying.contains { $0.role == .joining }
            || nextToPromote(among: responsiveStaying.filter { $0.role == .learner }.map(\.member))
                != nil
        return isGrowing ? nil : next
    }

    /// Whether a member is a pod that the StatefulSet no longer has.
    private func isOutsideStatefulSet(_ member: MemberRow) -> Bool {
        guard let pods = declared.pods, let dash = member.name.lastIndex(of: "-"),
            let ordinal = Int64(member.name[dash...].dropFirst())
        else { return false }
        return !pods.contains(ordinal)
    }

    /// Whether all members that have started are named like pods of the given StatefulSet.
    ///
    /// If not, its replica count is not the cluster size: some members may belong to another StatefulSet.
    package func matches(statefulSet name: String) -> Bool {
        members.allSatisfy { member in
            let ordinal = member.name.dropFirst(name.count + 1)
            return member.name.isEmpty
                || member.name.hasPrefix("\(name)-") && UInt64(ordinal) != nil
        }
    }

    /// Whether a member with this name would be surplus as soon as it joined.
    package func isSurplus(joining name: String) -> Bool {
        // With the maximum ID, the joiner sorts after an existing member of the same name. If it sorted first, it would
        // be admitted now, might then be removed as surplus under its real ID, and would join again in a loop.
        let row = MemberRow(id: .max, name: name, peerURLs: [], clientURLs: [], role: .learner)
        return DesiredMembership(members: members + [row], declared: declared).surplus.contains {
            $0.id == .max
        }
    }

    /// The next learner to promote among those that have caught up; nil if there is none.
    ///
    /// An even number of voters needs a larger quorum than one voter fewer, but tolerates no more failures. So with
    /// three voters, for example, a learner waits until a second learner is ready or a voter leaves.
    package func nextToPromote(among ready: [MemberID]) -> MemberID? {
        let leaving = surplus.map(\.member)
        let ready = ready.filter { !leaving.contains($0) }
        let voters = members.count { $0.role != .learner && !leaving.contains($0.member) }
        guard voters.isMultiple(of: 2) || ready.count > 1 else { return nil }
        return ready.first
    }

    static func isBefore(_ left: MemberRow, _ right: MemberRow) -> Bool {
        // A member that was added manually and never started sorts last, so it is removed first.
        guard left.name.isEmpty == right.name.isEmpty else { return right.name.isEmpty }
        let first = parts(of: left.name)
        let second = parts(of: right.name)
        for (one, other) in zip(first, second) where one != other {
            if let number = Int(one), let next = Int(other), number != next { return number < next }
            return one < other
        }
        return (first.count, left.id) < (second.count, right.id)
    }

    /// Splits a name into runs of digits and runs of other characters.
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
