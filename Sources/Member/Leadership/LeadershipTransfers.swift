// LeadershipTransfers.swift: pending leadership transfers.
// Belongs here: the waiting callers and their order. Never here: reasons (Replica+Transfer.swift), the protocol
// (Raft). Source: thesis §3.10; Rules.md M9.

internal import Etcd
internal import Raft

/// Why a leader gives way, which tells its successor how soon the leadership may move again.
package enum TransferCause: Sendable {
    /// An operator chose the successor; older releases say the same of a fault.
    case request
    /// The leader is leaving, or the successor is better placed.
    case routine
    case fault
}

/// The leadership transfer in progress.
struct LeadershipTransfers {
    /// The maximum number of requests that may wait for a transfer.
    private static let callersMax = 100

    /// A waiting request, and the member that it wants as leader.
    typealias Caller = (origin: RequestOrigin, target: MemberID)

    private var current: (began: Tick, callers: [Caller])?
    /// When the leader next checks whether it should transfer leadership.
    private var nextCheck = Tick(milliseconds: 0)

    var isInProgress: Bool { current != nil }

    mutating func begin(now: Tick, for callers: [Caller]) { current = (now, callers) }

    /// Adds a caller to the transfer in progress; returns false if there is no transfer or too many callers.
    mutating func join(_ caller: Caller) -> Bool {
        guard let count = current?.callers.count, count < Self.callersMax else { return false }
        current?.callers.append(caller)
        return true
    }

    /// Finishes the transfer in progress, and returns the callers that waited for it.
    mutating func end() -> [Caller] {
        defer { current = nil }
        return current?.callers ?? []
    }

    func isOverdue(now: Tick, timeout: UInt64) -> Bool {
        current.map { now.since($0.began) > timeout } ?? false
    }

    /// Whether it is time to consider a transfer; if so, schedules the next check `pause` milliseconds later.
    mutating func isDue(now: Tick, pause: UInt64) -> Bool {
        guard now >= nextCheck else { return false }
        nextCheck = now.advanced(milliseconds: pause)
        return true
    }
}
