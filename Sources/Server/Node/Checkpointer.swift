// Checkpointer.swift: the thread on which checkpoints are written.
// Belongs here: sleeping and waking. Never here: when and how to checkpoint (CheckpointWork.swift).

internal import Etcd
internal import Host
internal import Machine
internal import Member

/// Runs `CheckpointWork` on a dedicated thread until stopped.
final class Checkpointer: Sendable {
    private let work: CheckpointWork
    private let worker = Worker("checkpointer")

    init(_ work: CheckpointWork) {
        self.work = work
    }

    func start() {
        worker.start { [self] in
            while true {
                switch work.proceed(now: MonotonicClock.now) {
                case .proceed: continue
                case .wait(let deadline):
                    _ = worker.wait(milliseconds: deadline.since(MonotonicClock.now))
                case .ended: return
                }
            }
        }
    }

    /// Writes a final checkpoint and stops the thread; the log writer must still be running.
    ///
    /// - Parameter restarts: see `CheckpointWork.end`.
    func stop(restarts: Bool = false) {
        work.end(restarts: restarts)
        worker.wake()
        worker.join()
    }

    /// Wakes the thread before its next deadline.
    func resume() { worker.wake() }
}
