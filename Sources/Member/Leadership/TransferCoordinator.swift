// TransferCoordinator.swift: chooses the target of a leadership transfer, and responds to its callers.
// Belongs here: one transfer from its start to its end. Never here: the reasons (Replica+Transfer.swift), the protocol
// (Raft).
// Source: thesis §3.10; Rules.md M9.

internal import Etcd
internal import Raft

/// Owns the leadership transfer in progress; a method that begins one returns the input to pass to Raft.
final class TransferCoordinator: ReplicaPart {
    let context: ReplicaContext
    private let responder: Responder
    private let resources: ResourceMonitor
    private var transfers = LeadershipTransfers()

    init(_ context: ReplicaContext, responder: Responder, resources: ResourceMonitor) {
        self.context = context
        self.responder = responder
        self.resources = resources
    }

    var isInProgress: Bool { transfers.isInProgress }

    /// Whether it is time to consider a transfer, which is the case once per heartbeat interval.
    func takeDueCheck() -> Bool { transfers.isDue(now: now, pause: settings.heartbeatMilliseconds) }

    /// Handles a client's request; returns nil if it begins no transfer.
    func request(to target: MemberID, by origin: RequestOrigin) -> Input? {
        if target == node.id {
            responder.deliver(.message([]), to: origin)
        } else if !node.membership.voters.contains(target) {
            responder.fail(origin, .badLeaderTransferee)
        } else if transfers.isInProgress {
            // One transfer runs at a time. A later caller waits for it, and succeeds only if its own target then leads.
            if !transfers.join((origin, target)) { responder.fail(origin, .tooManyRequests) }
        } else {
            var reason = "a client requested it"
            if case .sourceFollower = origin {
                reason = "this member cannot reach the standby's source"
            }
            return begin(to: target, for: [(origin, target)], reason: reason)
        }
        return nil
    }

    /// Begins a transfer to the best-suited responsive voter, if there is one.
    func beginToBest(reason: String) -> Input? {
        guard node.role == .leader, !transfers.isInProgress else { return nil }
        transfers.forget(allBut: node.membership.voters)
        var best: (member: MemberID, isBehind: Bool, rank: Int, match: LogIndex)?
        for voter in node.membership.voters where voter != node.id {
            guard let progress = node.progress(of: voter), progress.isActive else { continue }
            let isBehind = progress.mode != .replicating || resources.diskSpace.isFull(voter)
            let rank = transfers.rank(of: voter)
            if let known = best {
                guard isBehind == known.isBehind ? rank <= known.rank : known.isBehind else {
                    continue
                }
                let isEqual = isBehind == known.isBehind && rank == known.rank
                if isEqual, progress.match <= known.match { continue }
            }
            best = (voter, isBehind, rank, progress.match)
        }
        guard let best else { return nil }
        transfers.note(successor: best.member)
        return begin(to: best.member, reason: reason)
    }

    func begin(
        to target: MemberID, for callers: [LeadershipTransfers.Caller] = [], reason: String
    ) -> Input {
        transfers.begin(now: now, for: callers)
        output.report(.transferringLeadership(to: target, reason: reason))
        return .transferLeadership(to: target)
    }

    func endIfOverdue() {
        if transfers.isOverdue(now: now, timeout: 2 * settings.electionTimeoutMilliseconds) {
            end(leader: nil)
        }
    }

    /// Responds to the callers that wait for a leadership transfer.
    ///
    /// - Parameter leader: the new leader; nil if the transfer failed or timed out.
    func end(leader: MemberID?) {
        for caller in transfers.end() {
            if caller.target == leader {
                responder.deliver(.message([]), to: caller.origin)
            } else {
                responder.fail(caller.origin, .leaderTransferTimeout)
            }
        }
    }
}
