// Parallel.swift: blocking requests to several members at once, with one deadline.
// Belongs here: the threads and the wait. Never here: the requests.
// A thread that misses the deadline is abandoned; it exits on its own timeout or with the process.

internal import Machine
internal import Storage
internal import Synchronization

/// Runs each task on its own thread, and collects the results.
package final class Parallel<Output: Sendable>: Sendable {
    private let slots = Mutex<[Output?]>([])
    /// Held from a waiter's check of the results until it sleeps, so that no wakeup is lost.
    private let monitor = Monitor()
    private let finished = MonitorCondition()

    package init() {}

    /// The results so far, in the order in which the work was started.
    var results: [Output?] { slots.withLock { $0 } }

    package func start(_ work: @escaping @Sendable () -> Output) {
        let index = slots.withLock { slots in
            slots.append(nil)
            return slots.count - 1
        }
        Worker("request").start { [self] in
            let output = work()
            slots.withLock { $0[index] = output }
            monitor.withLock { finished.signal() }
        }
    }

    /// Waits until all tasks are done or until `deadline`, in nanoseconds on the monotonic clock.
    ///
    /// - Parameter follow: called whenever there are new results; may start more tasks.
    package func wait(until deadline: UInt64, follow: ([Output?]) -> Void = { _ in }) -> [Output?] {
        var seen = 0
        while MonotonicClock.nanoseconds < deadline {
            let now = results
            let done = now.count { $0 != nil }
            if done > seen { follow(now) }
            seen = done
            if done == results.count { break }
            _ = wait(forMoreThan: done, until: deadline)
        }
        return results
    }

    /// Waits until more than `count` tasks are done or until `deadline`; may return earlier.
    package func wait(forMoreThan count: Int, until deadline: UInt64) -> [Output?] {
        monitor.lock()
        if results.count(where: { $0 != nil }) <= count {
            finished.wait(monitor, untilNanoseconds: deadline)
        }
        monitor.unlock()
        return results
    }

    /// Runs `work` for all inputs in parallel; a result is nil if it missed the deadline.
    package static func map<Input: Sendable>(
        _ inputs: [Input], until deadline: UInt64, _ work: @escaping @Sendable (Input) -> Output
    ) -> [Output?] {
        let parallel = Parallel()
        for input in inputs { parallel.start { work(input) } }
        return parallel.wait(until: deadline)
    }
}
