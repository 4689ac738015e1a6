// Coalescer.swift: decides when requests are coalesced into one message, and how long they may wait for that.
// Belongs here: the rule. Never here: what is sent (Replica+Reads.swift).
// Why: sending one peer message costs as much as twenty of the requests in it. Clients that get a response are about to
// send their next requests. Sending each request as soon as it arrives would make the groups ever smaller.

internal import Etcd

/// Decides whether requests should wait for others that are about to arrive.
///
/// A group is the requests that share one message, and `begun` counts all requests since startup. The size of the last
/// group plus the requests that arrived since it was sent estimates the number of active clients. The next group waits
/// until it has three quarters of that number.
struct Coalescer {
    /// The value of `begun` when the last group was sent.
    private var begunAtLastSend = 0
    private(set) var lastGroupSize = 0
    /// The value of `begun` at which the next group is sent.
    private(set) var target = 0
    /// When the next group is sent regardless of its size.
    private(set) var until = Tick(milliseconds: 0)

    mutating func sent(begun: Int) {
        lastGroupSize = begun - begunAtLastSend
        begunAtLastSend = begun
        until = Tick(milliseconds: 0)
    }

    /// Starts collecting the next group, once the response to the last group has arrived.
    mutating func responseReceived(begun: Int, now: Tick) {
        let clients = lastGroupSize + begun - begunAtLastSend
        guard clients >= ReplicaLimits.coalescingMin else { return }
        target = begunAtLastSend + clients * 3 / 4
        until = now.advanced(milliseconds: ReplicaLimits.coalescingMilliseconds)
    }

    /// Returns whether the next group should wait for more requests.
    func delays(begun: Int, now: Tick) -> Bool { now < until && begun < target }
}
