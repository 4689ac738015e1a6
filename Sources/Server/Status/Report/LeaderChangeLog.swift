// LeaderChangeLog.swift: the last leader changes that this member saw, with their causes and outages.
// Belongs here: inferring both from messages and events. Never here: anything that consensus depends on.

internal import Diagnostics
internal import Machine
internal import Member
internal import Raft
internal import Storage

/// Tracks leader changes; all `now` values are monotonic milliseconds.
struct LeaderChangeLog {
    /// The oldest first.
    private(set) var changes: [LeaderChange] = []
    private let ownID: MemberID
    private var names: [MemberID: String] = [:]
    /// The last leader that was known, and its term.
    private var leader: MemberID?
    private var term: Term = .zero
    private var lastHeard: UInt64 = 0
    private var closed: UInt64?
    private var lost: UInt64?
    private var transfer: (began: UInt64, reason: String)?

    private static let changesMax = 20
    /// A closed connection or a transfer explains a loss of leadership only within this time.
    private static let causeMilliseconds: UInt64 = 1500

    /// - Parameter changes: those from before a restart.
    init(of ownID: MemberID, changes: [LeaderChange]) {
        self.ownID = ownID
        self.changes = changes
    }

    /// Updates the names; the leader's is kept after its removal, which may come before the next election.
    private mutating func note(_ members: [MemberRow]) {
        names = names.filter { $0.key == leader }
        for row in members { names[row.member] = row.name }
    }

    mutating func received(_ message: Message, now: UInt64) {
        switch message.body {
        case .heartbeat, .append, .committed:
            if message.from == leader, message.term == term {
                lastHeard = now
                closed = nil
            }
        case .timeoutNow, .voteRequest(_, isTransfer: true):
            if recentTransfer(before: now) == nil { transfer = (now, "") }
        default: break
        }
    }

    mutating func disconnected(_ member: MemberID, now: UInt64) {
        // Ignore a close long after the leader's last message: this member itself disconnects an unresponsive leader.
        guard member == leader, closed == nil, now < lastHeard + Self.causeMilliseconds else {
            return
        }
        closed = now
    }

    /// Records a replica event; `time` is in milliseconds since 1970.
    mutating func record(
        _ event: ReplicaEvent, now: UInt64, time: Int64 = WallClock.nanosecondsSince1970 / 1_000_000
    ) {
        switch event {
        case .transferringLeadership(_, let reason): transfer = (now, reason)
        case .leaderChanged(_, leader: nil): lost = lost ?? now
        case .leaderChanged(let term, let leader?): follow(leader, in: term, now: now, time: time)
        case .membersChanged(let rows, _): note(rows)
        case .becameLeader(let term): follow(ownID, in: term, now: now, time: time)
        default: break
        }
    }

    private mutating func follow(_ next: MemberID, in nextTerm: Term, now: UInt64, time: Int64) {
        if let leader, nextTerm > term {
            let (cause, began) = cause(now: now)
            var change = LeaderChange.empty
            change.time = time
            change.term = nextTerm.rawValue
            change.cause = cause.rawValue
            change.former = leader.rawValue
            change.leader = next.rawValue
            change.formerName = names[leader] ?? ""
            change.leaderName = names[next] ?? ""
            change.reason = cause == .transfer ? transfer?.reason ?? "" : ""
            change.outageMilliseconds = Int64(now - min(began, now))
            changes = changes.suffix(Self.changesMax - 1) + [change]
        }
        leader = next
        term = nextTerm
        lastHeard = now
        closed = nil
        lost = nil
        transfer = nil
    }

    /// Why the last leader's term ended, and when it stopped serving.
    private func cause(now: UInt64) -> (LeaderChange.Cause, UInt64) {
        if let began = recentTransfer(before: lost ?? now) { return (.transfer, began) }
        if leader == ownID { return (.lostQuorum, lost ?? now) }
        if let closed, closed <= lost ?? now { return (.connectionClosed, closed) }
        return (.missedHeartbeats, lastHeard)
    }

    private func recentTransfer(before time: UInt64) -> UInt64? {
        transfer.flatMap { $0.began + Self.causeMilliseconds >= time ? $0.began : nil }
    }
}
