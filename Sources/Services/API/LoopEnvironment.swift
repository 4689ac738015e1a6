// LoopEnvironment.swift: the clocks, timers and threads that the services of one event loop use.
// Belongs here: the protocol that the server and the simulator implement. Never here: the work that is scheduled.

package import Etcd
package import Member

/// An event loop and its worker threads, as the services see them; called on that loop only.
package protocol LoopEnvironment: AnyObject {
    var now: Tick { get }
    /// Monotonic time in nanoseconds, for metrics only.
    var nowNanoseconds: Int64 { get }
    /// The CPU time of this loop's thread.
    var processorMilliseconds: UInt64 { get }
    /// A new random number on each access.
    var nonce: UInt64 { get }
    /// Seconds since 1970, for token expiry.
    var wallClockSeconds: Int64 { get }
    /// Nanoseconds since 1970, for timestamps that clients see.
    var wallClockNanoseconds: Int64 { get }
    /// Runs `work` on another thread, and then calls `done` on this loop; returns false if the queue is full.
    func compute(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool
    /// Like `compute`, but on low-priority threads, for work that takes seconds.
    func background(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool
    /// Like `compute`, but on threads that may wait for the disk.
    func readDisk(
        _ queue: DiskQueue, _ work: @escaping @Sendable () -> Bool,
        then done: @escaping (Bool) -> Void
    ) -> Bool
    /// Runs `body` on this loop in a later turn.
    func later(_ body: @escaping () -> Void)
    /// Runs `body`, a step of long work, after this loop has polled its connections; steps run round-robin.
    func step(_ body: @escaping () -> Void)
    /// Runs `body` on this loop after a delay.
    func after(milliseconds: UInt64, _ body: @escaping () -> Void)
    /// The number of the current turn; requests submitted in one turn reach the replica together, at its end.
    var turn: UInt64 { get }
    /// Submits a request to the replica; if the replica's queue is full, a failure arrives in a later turn.
    func submit(_ request: ReplicaRequest)
}

extension LoopEnvironment {
    /// This and the following defaults suit the simulator, in which work takes no time.
    var processorMilliseconds: UInt64 { 0 }

    var wallClockNanoseconds: Int64 { wallClockSeconds * 1_000_000_000 }

    /// Without real connections to poll, any later turn will do.
    func step(_ body: @escaping () -> Void) { later(body) }

    /// Without real threads, priorities make no difference.
    func background(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool { compute(work, then: done) }

    func readDisk(
        _ queue: DiskQueue, _ work: @escaping @Sendable () -> Bool,
        then done: @escaping (Bool) -> Void
    ) -> Bool {
        compute({ work() ? [] : nil }, then: { done($0 != nil) })
    }

    var nowNanoseconds: Int64 { Int64(now.milliseconds) * 1_000_000 }
}
