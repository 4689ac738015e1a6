// Replica+Transfer.swift: transfers leadership when a client requests it or another member is better suited.
// Belongs here: the reasons. Never here: the target and the callers (TransferCoordinator.swift), the protocol (Raft).
// Source: thesis §3.10; Rules.md M9.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Transfers leadership to a member, or responds with an error (M9).
    func transferLeadership(to target: MemberID, for origin: RequestOrigin) {
        guard tip != nil else { return responder.fail(origin, .notLeader) }
        if let input = transfer.request(to: target, by: origin) { stepOrStop(input) }
    }

    /// Transfers leadership to the best-suited responsive voter, if there is one.
    package func transferLeadershipToBest(reason: String, cause: TransferCause = .fault) {
        if let input = transfer.beginToBest(reason: reason, cause: cause) {
            stepOrStop(input)
        }
    }

    /// Registers this member's URLs and, on a leader, starts any due leadership transfer, promotion or removal.
    func checkLeadership() throws(StorageError) {
        publishSelf()
        transfer.endIfOverdue()
        transfer.announceCandidacy()
        guard tip != nil, !status.raft.leadsAsSoleVoter || !node.membership.learners.isEmpty,
            transfer.takeDueCheck()
        else { return }
        if saver.isDiskBehind() {
            transferLeadershipToBest(reason: "a disk write on this member has stalled")
        } else if let since = leadership?.blockedByReaderSince,
            now.since(since) > settings.electionTimeoutMilliseconds
        {
            transferLeadershipToBest(reason: "a read on this member has stalled")
        } else if resources.diskSpace.isLocalDiskFull, resources.diskSpace.canCommit {
            // Writes can resume under a leader that has disk space.
            transferLeadershipToBest(reason: "this member's disk is full")
        } else if let input = transfer.beginToPreferred() {
            stepOrStop(input)
        }
        adjustMembers()
    }
}
