// KVService+Compaction.swift: physical compactions, whose callers wait until the rows are removed.
// Belongs here: the wait. Never here: removing rows (BackgroundWork.swift).
// Source: Rules.md C4.
//
//   requested --(committed)--> accepted --(no row left in this member's published state)--> completed
//
// The request timeout applies only until the commit. The wait survives a leader change: the next leader continues the
// removal, and every member applies it.

internal import Etcd
internal import Member
internal import Storage

extension KVService {
    func compact(
        _ call: any ServiceCall, _ request: CompactionRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        try replicaClient.submit(
            call, .compact(request), message,
            purpose: request.physical ? .compaction(revision: request.revision) : .unary)
    }

    /// Responds once the compacted rows are gone from this member's state.
    ///
    /// Only a leader removes rows, so the call fails with "no leader" if there is no leader for too long (Rules.md G9).
    func respondWhenRowsRemoved(_ call: any ServiceCall, revision: Int64, _ message: [UInt8]) {
        leaderRequirement.add(call)
        pollRowRemoval(call, revision: revision, message)
    }

    private func pollRowRemoval(_ call: any ServiceCall, revision: Int64, _ message: [UInt8]) {
        guard call.isOpen else { return }
        do throws(CallFailure) {
            let isDone = try context.reading { (reader, _) throws(StorageError) in
                try MetaTable(connection: reader.connection).hasRemovedRows(through: revision)
            }
            if isDone { return replicaClient.complete(call, message) }
        } catch {
            return replicaClient.end(call, error.status)
        }
        // Fail instead of waiting: no rows are removed until an operator clears the CORRUPT alarm.
        guard !context.status.published.isCorrupt else {
            return replicaClient.end(call, EtcdError.corrupt.status)
        }
        context.environment.after(milliseconds: Self.rowsPollMilliseconds) { [self] in
            pollRowRemoval(call, revision: revision, message)
        }
    }

    private static let rowsPollMilliseconds: UInt64 = 20
}
