// Executor+Joining.swift: members that add themselves, and the desired cluster size.
// Belongs here: each request's checks and writes. Never here: authorization (JoinGate.swift), automatic removal
// (MemberTracker+ScaleDown.swift).

internal import Etcd
internal import Storage

extension Executor {
    /// Assigns an id to a member without data.
    ///
    /// If an existing member has the same peer URLs, the joiner is that member and has lost its data. It gets a new id,
    /// and the old id never votes again. Any other joiner becomes a learner, which the leader promotes when needed.
    func joinMember(
        _ request: MemberReplaceRequest, nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        let old = members.first { Set($0.peerURLs) == Set(request.peerURLs) }
        if let old {
            let replacement = MemberReplaceRequest.with {
                $0.oldID = old.id
                $0.name = request.name
            }
            return try replaceMember(replacement, nonce: nonce)
        }
        // Refuse a member that the desired cluster size has no place for. The joiner explains `notCapable` to the user.
        guard try !desiredMembership().isSurplus(joining: request.name) else {
            throw .refused(.notCapable)
        }
        return try addLearner(name: request.name, peerURLs: request.peerURLs, nonce: nonce)
    }

    /// Stores the desired cluster size unless a newer one is known, and responds with the size in effect.
    func declareMembers(_ request: DeclareMembersRequest) throws(RequestFailure) -> [UInt8] {
        let version = try storing { () throws(StorageError) in
            try meta.value(.declaredVersion) ?? 0
        }
        let former = try desiredMembership()
        let isKnown =
            request.statefulSet.isEmpty || former.matches(statefulSet: request.statefulSet)
        let isNewer = request.isCurrent || request.version == 0 || request.version >= version
        if request.count >= 0, isKnown, isNewer {
            try storing { () throws(StorageError) in
                try meta.set(.declaredMembers, to: request.count)
                try meta.set(.declaredVersion, to: request.version)
                try meta.set(.declaredPodsStart, to: request.firstOrdinalPlusOne)
                try memberRegistry.reload()
            }
        }
        let next = try desiredMembership()
        return DeclareMembersResponse.with {
            $0.count = Int64(next.declared.count)
            $0.members = members.map(WireMember.init)
            $0.surplus = next.surplus.map(\.name)
        }.encoded()
    }

    /// Returns the members and the desired cluster size on the tip.
    private func desiredMembership() throws(RequestFailure) -> DesiredMembership {
        let declared = try storing { () throws(StorageError) in try DeclaredMembers(meta) }
        return DesiredMembership(members: members, declared: declared)
    }
}
