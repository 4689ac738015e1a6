// LeaderPreference.swift: when a leader gives way to a member that reaches more voters, or has a higher priority.
// Belongs here: who is fit, and the waits that prevent flapping. Never here: the transfer (TransferCoordinator.swift).
//
// Priorities play no part in elections, so they cannot prevent one. Only a leader acts on them, by a transfer.

internal import Etcd
internal import Raft

/// What a member announces about itself as a leader; an older release announces the default.
struct Candidacy: Hashable, Sendable {
    /// `--martlet-leader-priority`.
    var priority: Int32 = 0
    /// Whether it has a problem that would make it a bad leader.
    var isUnfit = false
    /// The number of voters to which it has no connection, and which it could therefore not lead.
    var unreachedCount: UInt8 = 0
    var voting = VotingPolicy.fixed
}

/// One member's view of the other members' claims to leadership.
struct LeaderPreference {
    private struct Peer {
        var candidacy = Candidacy()
        var heard = Tick(milliseconds: 0)
        /// The leader's last index at some time, which the member has to reach soon after.
        var goal: (index: LogIndex, since: Tick)?
        var healthySince: Tick?
        /// The last term in which it said that it is unfit to lead.
        var unfitTerm: Term?
        /// Since when it reaches every voter that the leader does, and another.
        var reachesMoreSince: Tick?
        /// The last term in which it was chosen for its links; if that term goes on, the transfer has failed.
        var bridgingTerm: Term?
        var backoff = LeaderBackoff()
    }

    private let settings: ReplicaSettings
    // Looked up by member, never iterated.
    private var peers: [MemberID: Peer] = [:]
    /// The term in which `peers` was last checked.
    private var term = Term.zero
    /// The term in which an operator has made this member the leader, and until when priorities do not undo that.
    private var held: (term: Term, end: Tick)?
    /// The number of transfers for a priority since the start.
    private(set) var attemptCount = 0

    init(_ settings: ReplicaSettings) { self.settings = settings }

    private var unit: UInt64 { settings.preferenceMilliseconds }

    func candidacy(of member: MemberID) -> Candidacy { peers[member]?.candidacy ?? Candidacy() }

    /// The milliseconds for which a member is still passed over.
    func backoff(of member: MemberID, now: Tick) -> UInt64 {
        peers[member]?.backoff.end.since(now) ?? 0
    }

    mutating func noteTransfer(to member: MemberID, now: Tick) {
        let unit = unit
        peers[member, default: Peer()].backoff.noteTransfer(unit: unit, now: now)
    }

    /// Keeps this member from giving way to a priority for a while, if it leads in `term`.
    mutating func hold(in term: Term, now: Tick) {
        #if SIMULATION
            if ServerBug.requestedTransferUndone.isPlanted { return }
        #endif
        held = (term, now.advanced(milliseconds: LeaderBackoff.unitsMax * unit))
    }

    mutating func note(_ message: Message, stamp: SenderStamp, now: Tick) {
        switch message.body {
        case .heartbeatAnswer, .voteAnswer:
            var peer = peers[message.from] ?? Peer()
            peer.candidacy = stamp.candidacy
            peer.heard = now
            peer.candidacy.isUnfit = peer.candidacy.isUnfit || stamp.isDiskFull
            if peer.candidacy.isUnfit { peer.unfitTerm = message.term }
            peers[message.from] = peer
        case .timeoutNow where stamp.transferCause == .request:
            hold(in: Term(message.term.rawValue + 1), now: now)
        case .timeoutNow:
            // A member that is about to stop still looks healthy.
            let length = stamp.transferCause == .fault ? LeaderBackoff.unitsMax * unit : unit
            peers[message.from, default: Peer()].backoff.extend(
                to: now.advanced(milliseconds: length))
        default: break
        }
    }

    /// Returns the member to which this leader should transfer now, if any; called once per heartbeat interval.
    mutating func successor(on node: RaftNode, monitor: HealthMonitor, now: Tick)
        -> (member: MemberID, reason: String)?
    {
        let isNewTerm = exchange(&term, with: node.term) != term
        let isHeld = held.map { $0.term == term && now < $0.end } ?? false
        var best: (member: MemberID, merit: (gain: Int, priority: Int32))?
        for voter in node.membership.voters where voter != node.id {
            guard var peer = peers[voter] else { continue }
            if isNewTerm {
                peer.goal = nil
                peer.healthySince = nil
                peer.reachesMoreSince = nil
            }
            check(&peer, node.progress(of: voter), last: node.last.index, now: now)
            let gain = gain(under: voter, on: node, monitor: monitor)
            if gain < 0 { peer.healthySince = nil }
            peer.reachesMoreSince = gain > 0 ? peer.reachesMoreSince ?? now : nil
            peers[voter] = peer
            guard let healthy = peer.healthySince else { continue }
            let isBackedOff = now < peer.backoff.end
            if isBackedOff, peer.bridgingTerm == term { continue }
            // Members notice at different moments that another has died or returned.
            let bridges =
                now.since(peer.reachesMoreSince ?? now) >= (isBackedOff ? unit : 0) + 2
                * HealthLimits.beacon
            // Beacons show a new leader who was healthy before its election.
            let isProven =
                peer.unfitTerm != term
                && monitor[voter]?.isStable(for: unit, at: monitor.time) == true
            let isPreferred =
                !isHeld && !isBackedOff && outranksLeader(peer.candidacy)
                && now.since(healthy) >= (isProven ? unit / 10 : unit)
            let merit = (bridges ? gain : 0, peer.candidacy.priority)
            if bridges || isPreferred, best.map({ $0.merit < merit }) ?? true {
                best = (voter, merit)
            }
        }
        guard let best else { return nil }
        noteTransfer(to: best.member, now: now)
        peers[best.member]?.reachesMoreSince = nil
        guard best.merit.gain == 0 else {
            peers[best.member]?.bridgingTerm = node.term
            return (best.member, "that member reaches members that this one does not")
        }
        attemptCount += 1
        return (best.member, "that member has a higher priority")
    }

    /// How many more voters a voter could lead than this leader; negative if it would cut a member off.
    ///
    /// The quorum comes first: a learner is no reason for a transfer, nor against one that gains a voter.
    private func gain(under voter: MemberID, on node: RaftNode, monitor: HealthMonitor) -> Int {
        // Members of older releases appear only in this count.
        let unreachedCount = node.membership.voters.count {
            $0 != node.id && !node.isResponsive($0)
        }
        guard candidacy(of: voter).unreachedCount <= unreachedCount else { return -1 }
        guard let theirs = monitor[voter]?.freshBeacon(at: monitor.time)?.reached else { return 0 }
        let own = monitor.reached
        let lost = own.filter { $0 != voter && !theirs.contains($0) }
        guard !lost.contains(where: node.membership.isVoter) else { return -1 }
        #if SIMULATION
            if ServerBug.cutLinkIgnored.isPlanted { return 0 }
        #endif
        let gained = theirs.count {
            $0 != node.id && node.membership.isVoter($0) && !own.contains($0)
                && !node.isResponsive($0)
        }
        return gained > 0 || lost.isEmpty ? gained : -1
    }

    private func outranksLeader(_ candidacy: Candidacy) -> Bool {
        #if SIMULATION
            if ServerBug.priorityIgnored.isPlanted { return false }
            if ServerBug.equalPriorityPreferred.isPlanted {
                return candidacy.priority >= settings.leaderPriority
            }
        #endif
        return candidacy.priority > settings.leaderPriority
    }

    /// A healthy member responds, and persists new entries, within half an election timeout.
    ///
    /// Writes wait during a transfer until the member has caught up, and for one election timeout at most.
    private func check(_ peer: inout Peer, _ progress: MemberProgress?, last: LogIndex, now: Tick) {
        if let progress, progress.match >= peer.goal?.index ?? .zero { peer.goal = (last, now) }
        let limit = max(
            settings.electionTimeoutMilliseconds / 2, 2 * settings.heartbeatMilliseconds)
        let isHealthy =
            !peer.candidacy.isUnfit && progress?.mode == .replicating
            && now.since(peer.heard) <= limit
            && now.since(peer.goal?.since ?? now) <= limit
        peer.healthySince = isHealthy ? peer.healthySince ?? now : nil
    }
}
