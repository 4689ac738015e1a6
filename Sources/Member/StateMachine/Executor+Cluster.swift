// Executor+Cluster.swift: membership requests, as rows of the tables `member` and `removed_member`.
// Belongs here: each request's checks and writes. Never here: quorum arithmetic (ReconfigurationRules), Raft's
// configuration (Replica), URL syntax (RequestRouter).
// Source: Rules.md K1-K7, K9, G4, G17. The tables and Raft's configuration change in one entry, so they can't differ.

package import Etcd
internal import Raft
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
        let id = try unusedID(peerURLs: request.peerURLs, nonce: nonce)
        try refuseUsedURLs(request.peerURLs, except: nil)
        if request.isLearner { try refuseTooManyLearners(members) }
        // A new member starts without a vote (K4). It cannot start until its addition is committed, so if that commit
        // needed its vote, the cluster would deadlock.
        try write(
            MemberRow(
                id: id.rawValue, name: "", peerURLs: request.peerURLs, clientURLs: [],
                role: request.isLearner ? .learner : .joining))
        return memberAddResponse(try member(id))
    }

    /// Adds a running member that has asked to join, as a learner.
    func addLearner(
        name: String, peerURLs: [String], nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        try checkIfStrict { rules throws(EtcdError) in try rules.checkJoining() }
        guard members.count < ClusterLimits.membersMax else { throw .refused(.notCapable) }
        let id = try unusedID(peerURLs: peerURLs, nonce: nonce)
        try refuseUsedURLs(peerURLs, except: nil)
        let row = MemberRow(
            id: id.rawValue, name: name, peerURLs: peerURLs, clientURLs: [], role: .learner)
        try write(row)
        return memberAddResponse(row)
    }

    func removeMember(_ request: MemberRemoveRequest) throws(RequestFailure) -> [UInt8] {
        let row = try member(MemberID(request.id))
        guard row.isLearner || members.contains(where: { !$0.isLearner && $0.id != row.id }) else {
            throw .refused(.notEnoughStartedMembers)
        }
        try checkIfStrict { rules throws(EtcdError) in try rules.checkRemoving(row.member) }
        try storing { () throws(StorageError) in try memberRegistry.remove(row.member) }
        try forgetHost(of: row)
        return memberListResponse()
    }

    func updateMember(_ request: MemberUpdateRequest) throws(RequestFailure) -> [UInt8] {
        var row = try member(MemberID(request.id))
        try refuseUsedURLs(request.peerURLs, except: row.member)
        row.peerURLs = request.peerURLs
        try write(row)
        return memberListResponse()
    }

    func promoteMember(_ request: MemberPromoteRequest) throws(RequestFailure) -> [UInt8] {
        var row = try member(MemberID(request.id))
        guard row.isLearner else { throw .refused(.memberNotLearner) }
        guard !neverVotes(row.member) else { throw .refused(.notCapable) }
        // A member must publish its client URLs before it may vote. Without them, `BootstrapPlan` assumes that it never
        // started, and would let it start again under its old id after losing its disk.
        guard clusterView().isCaughtUp(row.member), !row.clientURLs.isEmpty else {
            throw .refused(.learnerNotReady)
        }
        try checkIfStrict { rules throws(EtcdError) in try rules.checkPromoting() }
        row.role = .voter
        try write(row)
        return memberListResponse()
    }

    /// Stores the name and client URLs that a member publishes at startup (K9), unless they are unchanged.
    func publishMember(_ request: PublishMemberRequest) throws(RequestFailure) -> [UInt8] {
        let known = try member(MemberID(request.id))
        var row = known
        row.name = request.name
        row.clientURLs = request.clientURLs
        // With other members, an unlisted URL may be that of a clone, so only an operator can change it.
        if members.count == 1, !request.peerURLs.isEmpty { row.peerURLs = request.peerURLs }
        guard row != known else { return [] }
        if row.peerURLs != known.peerURLs { try pauseSettings() }
        try write(row)
        return []
    }

    /// Atomically removes a member that lost its disk, and adds it again under a new id.
    ///
    /// The new member starts as a learner, so that the quorum never counts a member without data. If the old member was
    /// a voter, the new member is promoted once it has caught up.
    func replaceMember(
        _ request: MemberReplaceRequest, nonce: UInt64
    ) throws(RequestFailure) -> [UInt8] {
        let old = try member(MemberID(request.oldID))
        guard old.member != identity.member, clusterView().contact(with: old.member) == .none else {
            throw .refused(.memberExists)
        }
        #if SIMULATION
            if ServerBug.lostIDKept.isPlanted { return memberAddResponse(old) }
        #endif
        // The replacement does not vote yet, so the quorum check is the same as for removing the old member.
        try checkIfStrict { rules throws(EtcdError) in try rules.checkRemoving(old.member) }
        let id = try unusedID(peerURLs: old.peerURLs, nonce: nonce)
        let row = MemberRow(
            id: id.rawValue, name: request.name, peerURLs: old.peerURLs, clientURLs: [],
            role: old.role == .voter ? .joining : old.role)
        try storing { () throws(StorageError) in
            try memberRegistry.remove(old.member)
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
                    members: members, view: clusterView(), ownID: identity.member))
        } catch {
            throw .refused(error)
        }
    }

    private func member(_ id: MemberID) throws(RequestFailure) -> MemberRow {
        guard let row = memberRegistry[id] else { throw .refused(.memberNotFound) }
        return row
    }

    /// Derives a new member's id, and refuses one that is in use or was removed (K5, G18).
    private func unusedID(peerURLs: [String], nonce: UInt64) throws(RequestFailure) -> MemberID {
        let id = MemberID(ClusterIdentity.addedMemberID(peerURLs: peerURLs, nonce: nonce))
        let isRemoved = try storing { () throws(StorageError) in try memberRegistry.wasRemoved(id) }
        guard !isRemoved else { throw .refused(.memberNotFound) }
        guard id != .nobody, memberRegistry[id] == nil else { throw .refused(.memberExists) }
        return id
    }

    private func refuseUsedURLs(_ urls: [String], except own: MemberID?) throws(RequestFailure) {
        for row in members where row.member != own {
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

    // MARK: responses, whose headers have revision 0 (G4)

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
    /// Converts a stored member for clients; a `joining` member is shown as a voter, although it cannot vote yet.
    package init(_ row: MemberRow) {
        self = .with {
            $0.id = row.id
            $0.name = row.name
            $0.isLearner = row.role == .learner
            $0.peerURLs = row.peerURLs
            $0.clientURLs = row.clientURLs
        }
    }
}

extension MemberRow {
    /// Converts a member from a peer's response.
    package init(_ member: WireMember) {
        self.init(
            id: member.id, name: member.name, peerURLs: member.peerURLs,
            clientURLs: member.clientURLs, isLearner: member.isLearner)
    }
}
