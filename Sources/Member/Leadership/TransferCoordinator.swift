// TransferCoordinator.swift: chooses the target of a leadership transfer, and responds to its callers.
// Belongs here: one transfer from its start to its end. Never here: the reasons (Replica+Transfer.swift), the protocol
// (Raft).
// Source: thesis §3.10; Rules.md M9.

internal import Etcd
internal import Raft
internal import Storage

/// Owns the leadership transfer in progress; a method that begins one returns the input to pass to Raft.
final class TransferCoordinator: ReplicaPart {
    let context: ReplicaContext
    private let responder: Responder
    private let resources: ResourceMonitor
    private let members: MemberTracker
    private let saver: LogSaver
    private let monitor: HealthMonitor
    private var nextAnnouncement = Tick(milliseconds: 0)
    private var transfers = LeadershipTransfers()
    private(set) var preference: LeaderPreference

    init(
        _ context: ReplicaContext, responder: Responder, resources: ResourceMonitor,
        members: MemberTracker, saver: LogSaver, monitor: HealthMonitor
    ) {
        self.context = context
        self.responder = responder
        self.resources = resources
        self.members = members
        self.saver = saver
        self.monitor = monitor
        preference = LeaderPreference(context.settings)
    }

    var isInProgress: Bool { transfers.isInProgress }

    /// Whether it is time to consider a transfer, which is the case once per heartbeat interval.
    func takeDueCheck() -> Bool { transfers.isDue(now: now, pause: settings.heartbeatMilliseconds) }

    /// Handles a client's request; returns nil if it begins no transfer.
    func request(to target: MemberID, by origin: RequestOrigin) -> Input? {
        if target == node.id {
            preference.hold(in: node.term, now: now)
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

    func note(_ message: Message, stamp: SenderStamp) {
        preference.note(message, stamp: stamp, now: now)
    }

    /// Updates what this member tells its leader about itself, once per heartbeat interval.
    func announceCandidacy() {
        guard now >= nextAnnouncement else { return }
        nextAnnouncement = now.advanced(milliseconds: settings.heartbeatMilliseconds)
        // Without writes, only the last save shows that a disk is too slow to persist a vote in time.
        let hasSlowDisk = saver.latencyMilliseconds > settings.electionTimeoutMilliseconds / 2
        status.transfer.candidacy = Candidacy(
            priority: settings.leaderPriority,
            isUnfit: hasSlowDisk || status.health != MemberHealth() || settings.voting == .never,
            unreachedCount: UInt8(clamping: members.unreachedVoterCount), voting: settings.voting)
    }

    /// Begins a transfer to a member that reaches more peers or has a higher priority, if that is due.
    func beginToPreferred() -> Input? {
        guard !transfers.isInProgress,
            let (member, reason) = preference.successor(on: node, monitor: monitor, now: now)
        else { return nil }
        return begin(to: member, reason: reason, cause: .routine)
    }

    /// Begins a transfer to the best-suited responsive voter, if there is one.
    func beginToBest(reason: String, cause: TransferCause) -> Input? {
        guard node.role == .leader, !transfers.isInProgress else { return nil }
        var best: (member: MemberID, merit: (Int, Int, Int32, Int, LogIndex))?
        for voter in node.membership.voters where voter != node.id {
            guard let progress = node.progress(of: voter), progress.isActive else { continue }
            let candidacy = preference.candidacy(of: voter)
            let isBehind =
                progress.mode != .replicating || resources.diskSpace.isFull(voter)
                || candidacy.isUnfit
            // A member that has just hung still counts as active, and one that is catching up as replicating.
            let lag =
                log.bytes(after: progress.match.rawValue) - log.bytes(after: node.commit.rawValue)
            let isReady = node.isResponsive(voter) && lag <= ReplicaLimits.bytesPerBatchMax
            let priority = isReady ? candidacy.priority : .min
            // After a fault, a target that has given the leadership back must not get it again for its priority.
            let rank = -Int(preference.backoff(of: voter, now: now))
            let merit = (
                isBehind ? 0 : 1, cause == .fault ? rank : 0, priority, rank,
                progress.match
            )
            if best.map({ $0.merit < merit }) ?? true { best = (voter, merit) }
        }
        guard let best else { return nil }
        preference.noteTransfer(to: best.member, now: now)
        return begin(to: best.member, reason: reason, cause: cause)
    }

    func begin(
        to target: MemberID, for callers: [LeadershipTransfers.Caller] = [], reason: String,
        cause: TransferCause = .request
    ) -> Input {
        status.transfer.transferCause = cause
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
