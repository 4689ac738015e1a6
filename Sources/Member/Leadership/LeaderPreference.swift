// LeaderPreference.swift: when a leader gives way to a member with a higher priority.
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
}

/// One member's view of the other members' claims to leadership.
struct LeaderPreference {
    private struct Peer {
        var candidacy = Candidacy()
        var heard = Tick(milliseconds: 0)
        /// The leader's last index at some time, which the member has to reach soon after.
        var goal: (index: LogIndex, since: Tick)?
        var healthySince: Tick?
    }

    // These times are multiples of `ReplicaSettings.preferenceMilliseconds`.
    /// How long a leader stays that an operator, or a fault of its predecessor, has chosen.
    private static let holdFactor: UInt64 = 30
    /// Each attempt doubles the wait for the next, until there has been none for `forgetFactor`.
    private static let doublingsMax = 5
    private static let forgetFactor: UInt64 = 360

    private let settings: ReplicaSettings
    // Looked up by member, never iterated.
    private var peers: [MemberID: Peer] = [:]
    /// The term in which `peers` was last checked.
    private var term = Term.zero
    /// The term in which an operator, or a fault of its predecessor, has made this member the leader, and when.
    private var held: (term: Term, since: Tick)?
    private var lastAttempt = Tick(milliseconds: 0)
    /// The number of recent transfers for a priority.
    private(set) var attemptCount = 0

    init(_ settings: ReplicaSettings) { self.settings = settings }

    func candidacy(of member: MemberID) -> Candidacy { peers[member]?.candidacy ?? Candidacy() }

    /// Keeps this member from giving way for a while, if it leads in `term`.
    mutating func hold(in term: Term, now: Tick) { held = (term, now) }

    mutating func note(_ message: Message, stamp: SenderStamp, now: Tick) {
        switch message.body {
        case .heartbeatAnswer, .voteAnswer:
            var peer = peers[message.from] ?? Peer()
            (peer.candidacy, peer.heard) = (stamp.candidacy, now)
            peer.candidacy.isUnfit = peer.candidacy.isUnfit || stamp.isDiskFull
            peers[message.from] = peer
        case .timeoutNow where !stamp.isRoutineTransfer:
            hold(in: Term(message.term.rawValue + 1), now: now)
        default: break
        }
    }

    /// Returns the member to which this leader should transfer now, if any; called once per heartbeat interval.
    mutating func successor(on node: RaftNode, now: Tick)
        -> MemberID?
    {
        let unit = settings.preferenceMilliseconds
        if now.since(lastAttempt) > Self.forgetFactor * unit { attemptCount = 0 }
        let isNewTerm = exchange(&term, with: node.term) != term
        var best: (member: MemberID, priority: Int32, healthySince: Tick)?
        for voter in node.membership.voters where voter != node.id {
            guard var peer = peers[voter], outranksLeader(peer.candidacy) else { continue }
            if isNewTerm { (peer.goal, peer.healthySince) = (nil, nil) }
            check(&peer, node.progress(of: voter), last: node.last.index, now: now)
            let unreachedCount = node.membership.voters.count {
                $0 != node.id && !node.isResponsive($0)
            }
            // The member would cut off a voter that this leader serves.
            if peer.candidacy.unreachedCount > unreachedCount { peer.healthySince = nil }
            peers[voter] = peer
            guard let healthy = peer.healthySince,
                best.map({ $0.priority < peer.candidacy.priority }) ?? true
            else { continue }
            best = (voter, peer.candidacy.priority, healthy)
        }
        #if SIMULATION
            if ServerBug.requestedTransferUndone.isPlanted { held = nil }
        #endif
        if let held, held.term == term, now.since(held.since) < Self.holdFactor * unit {
            return nil
        }
        guard let best,
            now.since(max(best.healthySince, lastAttempt)) >= unit
                << min(attemptCount, Self.doublingsMax)
        else { return nil }
        (attemptCount, lastAttempt) = (attemptCount + 1, now)
        return best.member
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
