// Worker.swift: a named background thread that sleeps until its deadline, a wake-up or its stop.
// Belongs here: starting, waking and stopping. Never here: the work, and what wakes it.

internal import Storage

/// The thread of one background job; every method is thread-safe, but only the job itself may call `wait`.
package final class Worker: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    private let name: String
    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var next: (@Sendable () -> Void)?
    private var hasStarted = false
    private var isRunning = false
    private var isWoken = false

    /// Triggered by `cancel`, for the job's blocking calls, and for pauses that no wake-up may shorten.
    package let stopping = StopSignal()

    /// Starts no thread yet.
    ///
    /// - Parameter name: what `top -H` shows, in at most 15 bytes.
    package init(_ name: String) { self.name = name }

    /// Runs `job` on a new thread; later calls do nothing, so a job can be started whenever it is needed.
    package func start(_ job: @escaping @Sendable () -> Void) {
        let isFirst = monitor.withLock {
            defer { hasStarted = true }
            return !hasStarted
        }
        if isFirst { run(job) }
    }

    /// Runs `job` after the current one, or else on a new thread, which ends when no job is left.
    ///
    /// It replaces a job that has not begun yet.
    package func run(_ job: @escaping @Sendable () -> Void) {
        monitor.withLock {
            next = job
            guard !isRunning else { return }
            isRunning = true
            _ = SystemThread(name) { [self] in
                while runNext() {}
            }
        }
    }

    /// Returns false if there is no job; by then, whatever the previous one has captured is released.
    private func runNext() -> Bool {
        let job = monitor.withLock {
            isRunning = next != nil
            if !isRunning { changed.broadcast() }
            return next.take()
        }
        job?()
        return job != nil
    }

    /// Runs `step` at once, and again after each wake-up or the milliseconds that it returns, until it is canceled.
    package func startRepeating(_ step: @escaping @Sendable () -> UInt64) {
        start { [self] in
            var pause: UInt64 = 0
            while wait(milliseconds: pause) { pause = step() }
        }
    }

    /// Ends the current `wait`, or else the next one.
    package func wake() {
        monitor.withLock {
            isWoken = true
            changed.broadcast()
        }
    }

    /// Sleeps until a wake-up, or at most that long; returns false once the worker is canceled.
    package func wait(milliseconds: UInt64 = .max) -> Bool {
        monitor.withLock {
            sleep(milliseconds: milliseconds) { isWoken || stopping.isTriggered }
            isWoken = false
            return !stopping.isTriggered
        }
    }

    /// Asks the job to end, without waiting for it.
    package func cancel() {
        stopping.trigger()
        wake()
    }

    /// Waits for the job to end; returns false if it has not in time.
    ///
    /// Its thread then ends whenever the job does.
    @discardableResult
    package func join(withinMilliseconds limit: UInt64 = .max) -> Bool {
        monitor.withLock {
            sleep(milliseconds: limit) { !isRunning }
            return !isRunning
        }
    }

    /// Cancels and joins; only a job that must not run beside its successor goes without a limit.
    @discardableResult
    package func stop(withinMilliseconds limit: UInt64 = .max) -> Bool {
        cancel()
        return join(withinMilliseconds: limit)
    }

    /// The caller holds the monitor.
    private func sleep(milliseconds: UInt64, until isDone: () -> Bool) {
        let century: UInt64 = 100 * 365 * 86_400_000
        let deadline = MonotonicClock.nanoseconds + min(milliseconds, century) * 1_000_000
        while !isDone(), MonotonicClock.nanoseconds < deadline {
            changed.wait(monitor, untilNanoseconds: deadline)
        }
    }
}
