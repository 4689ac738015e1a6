// LeadershipTransfers.swift: pending leadership transfers.
// Belongs here: the waiting callers and their order. Never here: reasons (Replica+Transfer.swift), the protocol
// (Raft). Source: thesis §3.10; Rules.md M9.

internal import Raft

/// The handover under way, and those before it.
struct LeadershipTransfers {
    /// Who may wait for one at once.
    private static let callersMax = 100

    /// Who waits, and which member each wants to lead.
    typealias Caller = (origin: RequestOrigin, target: UInt64)

    private var current: (began: Tick, callers: [Caller])?
    /// Whom this member handed leadership to of its own accord, the latest last.
    private var successors: [MemberID] = []
    /// When a leader looks next whether another one had better lead.
    private var nextCheck = Tick(milliseconds: 0)

    var isInProgress: Bool { current != nil }

    /// One begins.
    mutating func begin(now: Tick, for callers: [Caller]) { current = (now, callers) }

    /// Lets a caller wait for the one that is under way; false if too many do.
    mutating func join(_ caller: Caller) -> Bool {
        guard let count = current?.callers.count, count < Self.callersMax else { return false }
        current?.callers.append(caller)
        return true
    }

    /// The one under way is over; who waited for it.
    mutating func end() -> [Caller] {
        defer { current = nil }
        return current?.callers ?? []
    }

    /// Whether the one under way must have come to nothing.
    func isOverdue(now: Tick, timeout: UInt64) -> Bool {
        current.map { now.since($0.began) > timeout } ?? false
    }

    /// Whether it is time to look for reasons; then the next time is after a pause, in milliseconds.
    mutating func isDue(now: Tick, pause: UInt64) -> Bool {
        guard now >= nextCheck else { return false }
        nextCheck = now.advanced(milliseconds: pause)
        return true
    }

    /// Whom to prefer among members that are as good: the lowest turn.
    ///
    /// Who had leadership from this member before comes last: it gave it back, and may be no better off.
    func rank(of member: MemberID) -> Int { successors.firstIndex(of: member) ?? -1 }

    /// Leadership goes to a member, of this one's own accord.
    mutating func note(successor: MemberID) {
        successors.removeAll { $0 == successor }
        successors.append(successor)
    }

    /// Forgets those that can't lead any more.
    mutating func forget(allBut voters: [MemberID]) {
        successors.removeAll { !voters.contains($0) }
    }
}
