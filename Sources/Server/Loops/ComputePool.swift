// ComputePool.swift: threads for work that would block an event loop, such as hashing passwords.
// Belongs here: the queue limit. Never here: the computations (Member/Auth), which passwords to hash (Services/Auth).
// Neither an event loop nor the replica may block on a hash.

internal import Member
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// A thread pool with a bounded queue.
final class ComputePool: Sendable {
    private struct Jobs {
        var begun = 0
        /// Oldest first.
        var running: [(number: Int, clock: ThreadClock?)] = []
        /// The last job that began before the ping, and what to call once it and all earlier ones have ended.
        var ping: (last: Int, acknowledge: @Sendable () -> Void)?
    }

    private let jobs = Mutex(Jobs())
    private let name: String
    private let pool: NIOThreadPool
    private let mayStart = Mutex(true)
    private let waiting = Atomic<Int>(0)
    private let waitingMax: Int

    /// - Parameters:
    ///   - name: `top -H` shows it, with the thread's number.
    ///   - startsOnDemand: whether the threads start with the first job, and so inherit its caller's scheduling policy.
    init(
        _ name: String, threads: Int, waitingMax: Int = AuthLimits.computationsWaitingMax,
        startsOnDemand: Bool = false
    ) {
        self.name = name
        self.waitingMax = waitingMax
        pool = NIOThreadPool(numberOfThreads: threads)
        if !startsOnDemand { start() }
    }

    private func start() {
        mayStart.withLock {
            if exchange(&$0, with: false) { pool._start(threadNamePrefix: "\(name) ") }
        }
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
        start()
        pool.submit { [self] state in
            defer { waiting.wrappingSubtract(1, ordering: .relaxed) }
            guard state == .active else { return }
            let number = jobs.withLock { jobs in
                jobs.begun += 1
                jobs.running.append((jobs.begun, .current))
                return jobs.begun
            }
            let result = work()
            update { $0.running.removeAll { $0.number == number } }
            loop.execute { done.value(result) }
        }
        return true
    }

    /// Runs work that nobody waits for; the caller limits how much of it is queued.
    func run(_ work: @escaping @Sendable () -> Void) {
        start()
        pool.submit { if $0 == .active { work() } }
    }

    /// Calls `done` once the jobs that are running now have ended, however many are queued; one ping at a time.
    func ping(_ done: @escaping @Sendable () -> Void) {
        update { $0.ping = ($0.begun, done) }
    }

    /// The clock of the thread whose job has run the longest; nil if none is running.
    var oldestJobClock: ThreadClock? { jobs.withLock { $0.running.first?.clock } }

    private func update(_ change: @Sendable (inout Jobs) -> Void) {
        let acknowledge: (@Sendable () -> Void)? = jobs.withLock { jobs in
            change(&jobs)
            guard let ping = jobs.ping, jobs.running.first?.number ?? .max > ping.last else {
                return nil
            }
            jobs.ping = nil
            return ping.acknowledge
        }
        acknowledge?()
    }

    /// Stops the threads, and drops queued work.
    func stop() throws {
        mayStart.withLock { $0 = false }
        try pool.syncShutdownGracefully()
    }
}
