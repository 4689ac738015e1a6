// Checkpointer.swift: the thread on which checkpoints are written.
// Belongs here: waiting. Never here: what is done, and what for (CheckpointWork.swift).

internal import Machine
internal import Member
internal import Storage

/// Works on checkpoints on a thread of its own until stopped.
final class Checkpointer: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `isWakeRequested`, and `thread` belongs to the owner.
    private let work: CheckpointWork
    private let monitor = Monitor()
    private let wakeup = MonitorCondition()
    /// There is something to do before its time.
    private var isWakeRequested = false
    private var thread: SystemThread?

    init(_ work: CheckpointWork) {
        self.work = work
    }

    func start() {
        thread = SystemThread { [self] in run() }
    }

    /// Ends the thread, after a checkpoint of everything; the log's writer must still run.
    ///
    /// - Parameter restarts: see `CheckpointWork.end`.
    func stop(restarts: Bool = false) {
        work.end(restarts: restarts)
        resume()
        thread?.join()
        thread = nil
    }

    /// Has the thread go on though its time has not come.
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
