// ComputePool.swift: threads for work that would block an event loop, such as hashing passwords.
// Belongs here: the queue limit. Never here: the computations (Member/Auth), which passwords to hash (Services/Auth).
// Neither an event loop nor the replica may block on a hash.

internal import Member
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// A thread pool with a bounded queue.
final class ComputePool: Sendable {
    /// The running jobs, divided into those that began before the last ping and after it.
    private struct Jobs {
        var pings = 0
        var earlier = 0
        var later = 0
        var acknowledge: (@Sendable () -> Void)?
    }

    private let jobs = Mutex(Jobs())
    private let pool: NIOThreadPool
    private let waiting = Atomic<Int>(0)
    private let waitingMax: Int

    init(threads: Int, waitingMax: Int = AuthLimits.computationsWaitingMax) {
        self.waitingMax = waitingMax
        pool = NIOThreadPool(numberOfThreads: threads)
        pool.start()
    }

    /// Runs `work` on the pool, then `done` on `loop`; returns false if the queue is full.
    func run<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value, on loop: any EventLoop,
        then done: NIOLoopBound<(Value) -> Void>
    ) -> Bool {
        guard
            waiting.wrappingAdd(1, ordering: .relaxed).oldValue < waitingMax
        else {
            waiting.wrappingSubtract(1, ordering: .relaxed)
            return false
        }
        pool.submit { [self] state in
            defer { waiting.wrappingSubtract(1, ordering: .relaxed) }
            guard state == .active else { return }
            let pings = jobs.withLock { jobs in
                jobs.later += 1
                return jobs.pings
            }
            let result = work()
            update { if $0.pings == pings { $0.later -= 1 } else { $0.earlier -= 1 } }
            loop.execute { done.value(result) }
        }
        return true
    }

    /// Runs work that nobody waits for; the caller limits how much of it is queued.
    func run(_ work: @escaping @Sendable () -> Void) {
        pool.submit { if $0 == .active { work() } }
    }

    /// Calls `done` once the jobs that are running now have ended, however many are queued; one ping at a time.
    func ping(_ done: @escaping @Sendable () -> Void) {
        update { $0 = Jobs(pings: $0.pings + 1, earlier: $0.earlier + $0.later, acknowledge: done) }
    }

    private func update(_ change: @Sendable (inout Jobs) -> Void) {
        let acknowledge = jobs.withLock { jobs in
            change(&jobs)
            return jobs.earlier == 0 ? jobs.acknowledge.take() : nil
        }
        acknowledge?()
    }

    /// Stops the threads, and drops queued work.
    func stop() throws {
        try pool.syncShutdownGracefully()
    }
}
