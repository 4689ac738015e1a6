// Executor+Joining.swift: members that add themselves, and how many there are to be.
// Belongs here: what each request checks and writes. Never here: who may ask (JoinGate.swift), what the leader does by
// itself (Replica+ScaleDown.swift).

internal import Etcd
internal import Storage

extension Executor {
    /// Gives a member without data an identity.
    ///
    /// Who has the peer URLs of a member takes its place: its data is lost, or it never had any. The old id never votes
    /// again. Anybody else becomes a learner, which the leader lets vote once that helps.
    func joinMember(
        _ request: MemberReplaceRequest, nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        let old = members.first { Set($0.peerURLs) == Set(request.peerURLs) }
        if let old {
            let replacement = MemberReplaceRequest.with {
                ($0.oldID, $0.name) = (old.id, request.name)
            }
            return try replaceMember(replacement, nonce: nonce)
        }
        // The joining member says so in its own words.
        guard try !desiredMembership().isSurplus(joining: request.name) else { throw .refused(.notCapable) }
        return try addLearner(name: request.name, peerURLs: request.peerURLs, nonce: nonce)
    }

    /// Notes how many members there are to be, unless something newer is known; answers with what counts.
    func declareMembers(_ request: DeclareMembersRequest) throws(RequestFailure) -> [UInt8] {
        let version = try storing { () throws(StorageError) in
            try meta.value(.declaredVersion) ?? 0
        }
        let former = try desiredMembership()
        let isKnown = request.statefulSet.isEmpty || former.matches(statefulSet: request.statefulSet)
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

    /// The members as the tip has them, and how many there are to be.
    private func desiredMembership() throws(RequestFailure) -> DesiredMembership {
        let declared = try storing { () throws(StorageError) in try DeclaredMembers(meta) }
        return DesiredMembership(members: members, declared: declared)
    }
}
