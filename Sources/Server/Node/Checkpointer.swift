// Checkpointer.swift: the thread on which checkpoints are written.
// Belongs here: sleeping and waking. Never here: when and how to checkpoint (CheckpointWork.swift).

internal import Etcd
internal import Machine
internal import Member
internal import Storage

/// Runs `CheckpointWork` on a dedicated thread until stopped.
final class Checkpointer: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `isWakeRequested`, and `thread` belongs to the owner.
    private let work: CheckpointWork
    private let monitor = Monitor()
    private let wakeup = MonitorCondition()
    private var isWakeRequested = false
    private var thread: SystemThread?

    init(_ work: CheckpointWork) {
        self.work = work
    }

    func start() {
        thread = SystemThread { [self] in run() }
    }

    /// Writes a final checkpoint and stops the thread; the log writer must still be running.
    ///
    /// - Parameter restarts: see `CheckpointWork.end`.
    func stop(restarts: Bool = false) {
        work.end(restarts: restarts)
        resume()
        thread.take()?.join()
    }

    /// Wakes the thread before its next deadline.
    func resume() {
        monitor.lock()
        defer { monitor.unlock() }
        isWakeRequested = true
        wakeup.signal()
    }

    private func run() {
        while true {
            switch work.proceed(now: MonotonicClock.now) {
            case .proceed: continue
            case .wait(let deadline): wait(until: deadline)
            case .ended: return
            }
        }
    }

    private func wait(until deadline: Tick) {
        let deadlineNanoseconds = deadline.milliseconds * 1_000_000
        monitor.lock()
        defer { monitor.unlock() }
        while !isWakeRequested, MonotonicClock.nanoseconds < deadlineNanoseconds {
            wakeup.wait(monitor, untilNanoseconds: deadlineNanoseconds)
        }
        isWakeRequested = false
    }
}
