// LoopEnvironment.swift: what the services of one event loop need from around them.
// Belongs here: the seam to threads and timers. Never here: what runs on them.

package import Member

/// An event loop and the threads behind it, as the services see them; called on that loop only.
package protocol LoopEnvironment: AnyObject {
    /// The time now.
    var now: Tick { get }
    /// The same in nanoseconds, for what is measured and nothing depends on.
    var nowNanoseconds: Int64 { get }
    /// The processor time of this loop's thread.
    var processorMilliseconds: UInt64 { get }
    /// A number that no other call gets, on any member: random, and drawn anew each time.
    var nonce: UInt64 { get }
    /// Seconds since 1970 by the wall clock, for tokens that say when they end.
    var wallClockSeconds: Int64 { get }
    /// The same in nanoseconds, for times that clients are told.
    var wallClockNanoseconds: Int64 { get }
    /// Does work that takes long away from this loop, and then calls `done` on it; false if too much waits already.
    func compute(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool
    /// The same for work that takes seconds, on threads that leave the processors to others.
    func background(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool
    /// Runs `body` on this loop in a later turn.
    func later(_ body: @escaping () -> Void)
    /// Runs `body`, a step of long work, once this loop has looked at its connections; steps go by turns.
    func step(_ body: @escaping () -> Void)
    /// Runs `body` on this loop after a delay.
    func after(milliseconds: UInt64, _ body: @escaping () -> Void)
    /// Requests submitted under the same number reach the replica together, and it has none of them yet.
    var turn: UInt64 { get }
    /// Hands a request to the replica; if its queue is full a failure comes back in a later turn.
    func submit(_ request: ReplicaRequest)
}

extension LoopEnvironment {
    /// Work takes no time in a simulation.
    var processorMilliseconds: UInt64 { 0 }

    /// As exact as the seconds.
    var wallClockNanoseconds: Int64 { wallClockSeconds * 1_000_000_000 }

    /// Where connections are no matter of their own, any later turn will do.
    func step(_ body: @escaping () -> Void) { later(body) }

    /// Where threads are no matter, any work is alike.
    func background(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool { compute(work, then: done) }

    /// As exact as the time that decisions rest on.
    var nowNanoseconds: Int64 { Int64(now.milliseconds) * 1_000_000 }
}
