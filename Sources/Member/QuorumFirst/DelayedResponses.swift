// DelayedResponses.swift: responses to forwarded writes that the follower has most likely taken from a receipt.
// Belongs here: when they are sent after all. Never here: which responses wait (QuorumSender.swift).
// Source: Replication.md, "Isolated requests".

internal import Etcd
internal import Raft

/// Collects responses, so that many share a message; they matter only to a follower that has lost a receipt.
struct DelayedResponses {
    typealias Item = (response: ForwardedResponse, member: MemberID)

    private var items: [Item] = []
    private var oldest = Tick(milliseconds: 0)

    static let responseBytesMax = 1024
    private static let countMax = 64
    private static let delayMilliseconds: UInt64 = 500

    mutating func add(_ response: ForwardedResponse, to member: MemberID, now: Tick) {
        if items.isEmpty { oldest = now }
        items.append((response, member))
    }

    /// Whether to send the responses now; this needs no timer, because a leader wakes for each heartbeat.
    func isDue(now: Tick) -> Bool {
        !items.isEmpty
            && (items.count >= Self.countMax || now.since(oldest) >= Self.delayMilliseconds)
    }

    mutating func takeAll() -> [Item] {
        defer { items = [] }
        return items
    }
}
