// Precompressor.swift: compresses the large values of waiting requests on another thread.
// Belongs here: which values, and when that thread is woken. Never here: using the results (Executor+KV.swift).
// Source: Architecture.md, "The serial thread". The replica never waits for this thread: it compresses a value itself
// if no result is ready. The stored bytes are the same either way, so timing cannot change the state.

internal import Etcd
internal import Raft
internal import Storage
internal import Synchronization

/// A bounded queue of values, with at most one job that works through it.
///
/// One thread is enough, because compressing a value takes less time than the rest of its execution.
package final class Precompressor: Sendable {
    private struct Queue {
        var values: [WaitingValue] = []
        var isRunning = false
    }

    /// A wakeup costs about as much as one value, and the replica may reach the first value before the job does.
    static let valuesPerWakeupMin = 4

    private let queue = Mutex(Queue())
    private let account: WaitingValue.Account
    private let status: SharedStatus
    private let member: MemberID
    private let schedule: @Sendable (@escaping @Sendable () -> Void) -> Void

    /// - Parameter schedule: runs a job on another thread.
    package init(
        of identity: Identity, status: SharedStatus, budget: MemoryBudget,
        schedule: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void
    ) {
        member = identity.member
        self.status = status
        self.schedule = schedule
        account = WaitingValue.Account(bytesMax: budget.precompressedBytes)
    }

    /// Queues the values of requests that are about to enter the replica's inbox; any thread.
    func add(_ requests: inout [ReplicaRequest]) {
        guard status.replica.writesMostlyBases, status.raft.leader == member else { return }
        // Values that the replica has passed still count against the account.
        queue.withLock { if !$0.isRunning { $0.values.removeAll { !$0.isWaiting } } }
        var added: [WaitingValue] = []
        for index in requests.indices where requests[index].byteCount >= KeyWriter.encodedBytesMin {
            let values = requests[index].body.largeValues.compactMap {
                WaitingValue(value: $0, account: account)
            }
            guard !values.isEmpty else { continue }
            requests[index].waitingValues = values
            added += values
        }
        guard !added.isEmpty else { return }
        let starts = queue.withLock { queue in
            queue.values += added
            guard !queue.isRunning else { return false }
            queue.isRunning = queue.values.count >= Self.valuesPerWakeupMin
            return queue.isRunning
        }
        if starts { schedule { self.run() } }
    }

    private func run() {
        for value in queue.withLock({ exchange(&$0.values, with: []) }) { value.compress() }
        let continues = queue.withLock { queue in
            queue.isRunning = !queue.values.isEmpty
            return queue.isRunning
        }
        // A new job, so that the pool's other work gets its turn.
        if continues { schedule { self.run() } }
    }
}

extension ReplicaRequest.Body {
    /// The values that the request will probably store encoded: a transaction is assumed to succeed.
    fileprivate var largeValues: [Bytes] {
        var values: [Bytes] = []
        if case .put(let put) = self { values = [put.value] }
        if case .txn(let txn) = self {
            for case .put(let put) in txn.success { values.append(put.value) }
        }
        return values.filter { $0.count >= KeyWriter.encodedBytesMin }
    }
}
