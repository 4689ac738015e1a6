// WorkerLauncher.swift: the query workers of one node.
// Belongs here: creating them, logging their failures, killing all at shutdown. Never here: how many may run (Query/).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Query
internal import Synchronization

final class WorkerLauncher: Sendable {
    private struct Entry {
        weak var worker: WorkerProcess?
    }

    private static let stopping = QueryFailure.unavailable(EtcdError.stopped.rawValue)

    /// Nil once the node stops.
    private let entries = Mutex<[Entry]?>([])
    /// Rate-limited, because any client can crash a worker.
    private let warning: RateLimitedWarning

    init(logger: Logger) {
        warning = RateLimitedWarning(logger)
    }

    func makeSlots(
        memoryBytesMax: Int = Query.memoryBytesMax,
        statistics: @escaping @Sendable () -> MemberStatistics
    ) -> QuerySlots {
        QuerySlots(
            makeWorker: { [self] in makeWorker() }, memoryBytesMax: memoryBytesMax,
            statistics: statistics
        )
    }

    /// Kills all workers, and prevents new ones from starting.
    func stop() {
        for entry in entries.withLock({ $0.take() }) ?? [] {
            entry.worker?.kill(because: Self.stopping)
        }
    }

    private func makeWorker() -> WorkerProcess {
        let worker = WorkerProcess { [warning] failure in
            switch failure {
            case .crashed(let reason), .unavailable(let reason):
                warning.log("an SQL worker failed", ["error": "\(reason)"], at: MonotonicClock.now)
            default: break
            }
        }
        let isAdded = entries.withLock { entries in
            entries?.removeAll { $0.worker == nil }
            entries?.append(Entry(worker: worker))
            return entries != nil
        }
        if !isAdded { worker.kill(because: Self.stopping) }
        return worker
    }
}
