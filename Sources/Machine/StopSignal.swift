// StopSignal.swift: tells a thread that pauses now and then to end.
// Belongs here: pausing until a moment or the signal, ending work that can't look. Never here: the thread
// (SystemThread.swift).

internal import Storage

/// Given once, by any thread.
package final class StopSignal: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var triggered = false
    private var interrupt: (@Sendable () -> Void)?

    package init() {}

    /// Ends the pause or the work that is under way, and all to come.
    package func trigger() {
        monitor.lock()
        triggered = true
        changed.signal()
        interrupt?()
        monitor.unlock()
    }

    /// Whether it was given; any thread.
    package var isTriggered: Bool {
        monitor.lock()
        defer { monitor.unlock() }
        return triggered
    }

    /// Does work that can't look at the signal; one piece at a time.
    ///
    /// - Parameter interrupt: called once if the signal was given already or comes before the work's end, on
    ///   the thread that gives it.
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

    /// Pauses the thread until a moment of the monotonic clock, in nanoseconds; false once the signal was given.
    package func pause(until deadline: UInt64) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !triggered, MonotonicClock.nanoseconds < deadline {
            changed.wait(monitor, untilNanoseconds: deadline)
        }
        return !triggered
    }
}
