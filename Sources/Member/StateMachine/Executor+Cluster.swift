// Executor+Cluster.swift: membership requests, as rows of the tables `member` and `removed_member`.
// Belongs here: what each request checks and writes. Never here: the counts of quorums
// (ReconfigurationRules), who votes in Raft (Replica), the syntax of URLs (RequestRouter).
// Source: Rules.md K1-K7, K9, G4, G17. The members in the tables and those that vote come from
// the same log entry, so they can't differ.

package import Etcd
package import Storage

extension Executor {
    /// The members as stored, by ascending id.
    var members: [MemberRow] { memberRegistry.rows }

    func addMember(
        _ request: MemberAddRequest, nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        try checkIfStrict { rules throws(EtcdError) in
            try rules.checkAdding(isLearner: request.isLearner)
        }
        guard members.count < ClusterLimits.membersMax else { throw .refused(.notCapable) }
        let id = ClusterIdentity.addedMemberID(peerURLs: request.peerURLs, nonce: nonce)
        try refuseUsedID(id)
        try refuseUsedURLs(request.peerURLs, except: nil)
        if request.isLearner { try refuseTooManyLearners(members) }
        // Nobody votes before it is there: its vote could be needed to commit its addition, and it can't start
        // before that is committed (K4).
        try write(
            MemberRow(
                id: id, name: "", peerURLs: request.peerURLs, clientURLs: [],
                role: request.isLearner ? .learner : .joining))
        return memberAddResponse(try member(id))
    }

    /// Adds a member that runs and has asked for it, as a learner.
    func addLearner(
        name: String, peerURLs: [String], nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        try checkIfStrict { rules throws(EtcdError) in try rules.checkJoining() }
        guard members.count < ClusterLimits.membersMax else { throw .refused(.notCapable) }
        let id = ClusterIdentity.addedMemberID(peerURLs: peerURLs, nonce: nonce)
        try refuseUsedID(id)
        try refuseUsedURLs(peerURLs, except: nil)
        let row = MemberRow(
            id: id, name: name, peerURLs: peerURLs, clientURLs: [], role: .learner)
        try write(row)
        return memberAddResponse(row)
    }

    func removeMember(_ request: MemberRemoveRequest) throws(RequestFailure) -> [UInt8] {
        let row = try member(request.id)
        guard row.isLearner || members.contains(where: { !$0.isLearner && $0.id != row.id }) else {
            throw .refused(.notEnoughStartedMembers)
        }
        try checkIfStrict { rules throws(EtcdError) in try rules.checkRemoving(row.id) }
        try storing { () throws(StorageError) in try memberRegistry.remove(row.id) }
        return memberListResponse()
    }

    func updateMember(_ request: MemberUpdateRequest) throws(RequestFailure) -> [UInt8] {
        var row = try member(request.id)
        try refuseUsedURLs(request.peerURLs, except: row.id)
        row.peerURLs = request.peerURLs
        try write(row)
        return memberListResponse()
    }

    func promoteMember(_ request: MemberPromoteRequest) throws(RequestFailure) -> [UInt8] {
        var row = try member(request.id)
        guard row.isLearner else { throw .refused(.memberNotLearner) }
        // A voter whose disk is lost must be told from one that never started, by what it published
        // (BootstrapPlan): so nobody votes before that.
        guard clusterView().isCaughtUp(row.id), !row.clientURLs.isEmpty else {
            throw .refused(.learnerNotReady)
        }
        try checkIfStrict { rules throws(EtcdError) in try rules.checkPromoting() }
        row.role = .voter
        try write(row)
        return memberListResponse()
    }

    /// Notes what a member publishes at its start (K9); nothing is written if it is known.
    func publishMember(_ request: PublishMemberRequest) throws(RequestFailure) -> [UInt8] {
        let known = try member(request.id)
        var row = known
        row.name = request.name
        row.clientURLs = request.clientURLs
        guard !known.isPublished(as: row) else { return [] }
        try write(row)
        return []
    }

    /// Puts a fresh identity in the place of a member that lost its disk, in one step.
    ///
    /// The new member begins as a learner, so the quorum never counts one that has nothing, and becomes a
    /// voter once it has caught up, if the old one was.
    func replaceMember(
        _ request: MemberReplaceRequest, nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        let old = try member(request.oldID)
        guard old.id != identity.memberID, clusterView().contact(with: old.id) == .none else {
            throw .refused(.memberExists)
        }
        #if SIMULATION
            if ServerBug.lostIDKept.isPlanted { return memberAddResponse(old) }
        #endif
        // The new one needs no vote that the others do not have without the old one.
        try checkIfStrict { rules throws(EtcdError) in try rules.checkRemoving(old.id) }
        let id = ClusterIdentity.addedMemberID(peerURLs: old.peerURLs, nonce: nonce)
        try refuseUsedID(id)
        let row = MemberRow(
            id: id, name: request.name, peerURLs: old.peerURLs, clientURLs: [],
            role: old.role == .voter ? .joining : old.role)
        try storing { () throws(StorageError) in
            try memberRegistry.remove(old.id)
            try memberRegistry.set(row)
        }
        return memberAddResponse(row)
    }

    // MARK: checks; nothing is written before the last of them

    private func checkIfStrict(
        _ check: (ReconfigurationRules) throws(EtcdError) -> Void
    ) throws(RequestFailure) {
        guard settings.strictReconfigCheck else { return }
        do throws(EtcdError) {
            try check(
                ReconfigurationRules(
                    members: members, view: clusterView(), ownID: identity.memberID))
        } catch {
            throw .refused(error)
        }
    }

    private func member(_ id: UInt64) throws(RequestFailure) -> MemberRow {
        guard let row = memberRegistry[id] else { throw .refused(.memberNotFound) }
        return row
    }

    // An id that was removed never comes back (K5, G18).
    private func refuseUsedID(_ id: UInt64) throws(RequestFailure) {
        let isRemoved = try storing { () throws(StorageError) in try memberRegistry.wasRemoved(id) }
        guard !isRemoved else { throw .refused(.memberNotFound) }
        guard id != 0, memberRegistry[id] == nil else { throw .refused(.memberExists) }
    }

    private func refuseUsedURLs(
        _ urls: [String], except own: UInt64?
    ) throws(RequestFailure) {
        for row in members where row.id != own {
            guard !row.peerURLs.contains(where: urls.contains) else {
                throw .refused(.peerURLExists)
            }
        }
    }

    private func refuseTooManyLearners(_ rows: [MemberRow]) throws(RequestFailure) {
        guard rows.count(where: { $0.role == .learner }) < settings.maxLearners else {
            throw .refused(.tooManyLearners)
        }
    }

    private func write(_ row: MemberRow) throws(RequestFailure) {
        try storing { () throws(StorageError) in try memberRegistry.set(row) }
    }

    // MARK: answers, whose headers have revision 0 (G4)

    private func memberAddResponse(_ row: MemberRow) -> [UInt8] {
        var writer = ProtoWriter()
        writer.memberAddResponse(
            header(revision: 0), added: WireMember(row), members: members.map(WireMember.init))
        return writer.take()
    }

    private func memberListResponse() -> [UInt8] {
        var writer = ProtoWriter()
        writer.memberListResponse(header(revision: 0), members: members.map(WireMember.init))
        return writer.take()
    }
}

extension WireMember {
    /// A stored member as clients see it: one that joins is the voter that they asked for.
    package init(_ row: MemberRow) {
        self = .with {
            ($0.id, $0.name, $0.isLearner) = (row.id, row.name, row.role == .learner)
            ($0.peerURLs, $0.clientURLs) = (row.peerURLs, row.clientURLs)
        }
    }
}

extension MemberRow {
    /// A member as another member's answer shows it.
    package init(_ member: WireMember) {
        self.init(
            id: member.id, name: member.name, peerURLs: member.peerURLs,
            clientURLs: member.clientURLs, isLearner: member.isLearner)
    }
}
