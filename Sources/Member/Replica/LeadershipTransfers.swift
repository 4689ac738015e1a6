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

    private var underWay: (began: Tick, callers: [Caller])?
    /// Whom this member handed leadership to of its own accord, the latest last.
    private var successors: [MemberID] = []
    /// When a leader looks next whether another one had better lead.
    private var nextLook = Tick(milliseconds: 0)

    var isUnderWay: Bool { underWay != nil }

    /// One begins.
    mutating func begin(now: Tick, for callers: [Caller]) { underWay = (now, callers) }

    /// Lets a caller wait for the one that is under way; false if too many do.
    mutating func join(_ caller: Caller) -> Bool {
        guard let count = underWay?.callers.count, count < Self.callersMax else { return false }
        underWay?.callers.append(caller)
        return true
    }

    /// The one under way is over; who waited for it.
    mutating func end() -> [Caller] {
        defer { underWay = nil }
        return underWay?.callers ?? []
    }

    /// Whether the one under way must have come to nothing.
    func isOverdue(now: Tick, patience: UInt64) -> Bool {
        underWay.map { now.since($0.began) > patience } ?? false
    }

    /// Whether it is time to look for reasons; then the next time is after a pause, in milliseconds.
    mutating func isDue(now: Tick, pause: UInt64) -> Bool {
        guard now >= nextLook else { return false }
        nextLook = now.advanced(milliseconds: pause)
        return true
    }

    /// Whom to prefer among members that are as good: the lowest turn.
    ///
    /// Who had leadership from this member before comes last: it gave it back, and may be no better off.
    func turn(of member: MemberID) -> Int { successors.firstIndex(of: member) ?? -1 }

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
