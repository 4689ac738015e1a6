// KVService+Compaction.swift: compactions whose callers wait until the rows are gone.
// Belongs here: the wait. Never here: removing rows (BackgroundWork.swift).
// Source: Rules.md C4.
//
//   asked --(committed)--> accepted --(no row left in this member's published state)--> answered
//
// The replica's time limit ends with the commit. What follows needs no leader that stays: the next one goes on
// with the same rows, and every member sees them go.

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

    /// Gives an answer once this member has no row left that a compaction removes.
    ///
    /// Without a leader nobody removes any: then the call ends as a stream would that needs one (G9).
    func respondWhenRowsRemoved(_ call: any ServiceCall, revision: Int64, _ message: [UInt8]) {
        leaderWatch.add(call)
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
        // Under this alarm nobody removes any, until an operator ends it.
        guard !context.status.isCorrupt else { return replicaClient.end(call, EtcdError.corrupt.status) }
        context.environment.after(milliseconds: Self.rowsPollMilliseconds) { [self] in
            pollRowRemoval(call, revision: revision, message)
        }
    }

    private static let rowsPollMilliseconds: UInt64 = 20
}
