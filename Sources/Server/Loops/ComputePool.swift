// ComputePool.swift: threads for CPU-bound work, such as hashing passwords and signing.
// Belongs here: the queue limit. Never here: the computations (Member/Auth), which passwords to hash (Services/Auth).
// Neither an event loop nor the replica may block on a hash.

internal import Member
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// A thread pool with a bounded queue.
final class ComputePool: Sendable {
    private let pool: NIOThreadPool
    private let waiting = Atomic<Int>(0)

    init(threads: Int) {
        pool = NIOThreadPool(numberOfThreads: threads)
        pool.start()
    }

    /// Runs `work` on the pool, then `done` on `loop`; returns false if the queue is full.
    func run(
        _ work: @escaping @Sendable () -> [UInt8]?, on loop: any EventLoop,
        then done: NIOLoopBound<([UInt8]?) -> Void>
    ) -> Bool {
        guard
            waiting.wrappingAdd(1, ordering: .relaxed).oldValue < AuthLimits.computationsWaitingMax
        else {
            waiting.wrappingSubtract(1, ordering: .relaxed)
            return false
        }
        pool.submit { [self] state in
            defer { waiting.wrappingSubtract(1, ordering: .relaxed) }
            guard state == .active else { return }
            let result = work()
            loop.execute { done.value(result) }
        }
        return true
    }

    /// Runs work that nobody waits for; the caller limits how much of it is queued.
    func run(_ work: @escaping @Sendable () -> Void) {
        pool.submit { if $0 == .active { work() } }
    }

    /// Stops the threads, and drops queued work.
    func stop() throws {
        try pool.syncShutdownGracefully()
    }
}
