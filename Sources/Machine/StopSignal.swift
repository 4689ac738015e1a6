// StopSignal.swift: a cancellation signal for a thread that sleeps or blocks.
// Belongs here: cancelable sleep, interrupting blocking work. Never here: the thread (SystemThread.swift).

internal import Storage

/// A one-shot signal that any thread may trigger.
package final class StopSignal: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var triggered = false
    private var interrupt: (@Sendable () -> Void)?

    package init() {}

    /// Interrupts the current and all future calls of `pause` and `interruptible`.
    package func trigger() {
        monitor.lock()
        triggered = true
        changed.broadcast()
        interrupt?()
        monitor.unlock()
    }

    package var isTriggered: Bool {
        monitor.lock()
        defer { monitor.unlock() }
        return triggered
    }

    /// Runs blocking work that cannot poll the signal; only one call may be active at a time.
    ///
    /// - Parameter interrupt: called at once if the signal is already triggered, or else by `trigger` during `work`.
    package func interruptible<Result, Failure: Error>(
        by interrupt: @escaping @Sendable () -> Void, _ work: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        set(interrupt)
        defer { set(nil) }
        return try work()
    }

    private func set(_ interrupt: (@Sendable () -> Void)?) {
        monitor.lock()
        defer { monitor.unlock() }
        self.interrupt = interrupt
        if triggered { interrupt?() }
    }

    /// Sleeps until `deadline`, in nanoseconds of the monotonic clock; returns false if the signal is triggered.
    package func pause(until deadline: UInt64) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !triggered, MonotonicClock.nanoseconds < deadline {
            changed.wait(monitor, untilNanoseconds: deadline)
        }
        return !triggered
    }
}
