// PageRepair+Log.swift: repairs pages from a peer's copies, replaying the local log onto copies that are older.
// Belongs here: reading entries, notifying the replica. Never here: applying them (Storage/Snapshot/PageRepair.swift).

internal import Raft
internal import Storage

extension PageRepair {
    private static let readBytes = 1 << 20

    /// Repairs corrupt pages from the received copies and notifies the replica.
    ///
    /// - Returns: the pages that are still corrupt.
    /// - Throws: the errors of `finish`. A failed write or sync stops the node, as in a checkpoint.
    func repair(
        _ bad: [UInt32], with log: LogStore, notify: (ReplicaNotification) -> Void
    ) throws(StorageError) -> [UInt32] {
        replay(log)
        let repaired: Set<UInt32>
        do throws(StorageError) {
            repaired = Set(try finish())
        } catch {
            if case .disk = error, !error.isTransient { notify(.logFailed(error)) }
            throw error
        }
        let remaining = bad.filter { !repaired.contains($0) }
        notify(.repaired(repaired, remaining: remaining))
        return remaining
    }

    /// Brings older copies up to date by replaying the log.
    ///
    /// Stops at an unreadable entry. Copies that need that entry then fail verification, and a snapshot is fetched.
    private func replay(_ log: LogStore) {
        guard let due = missingEntries(logBeginsAt: log.firstIndex) else { return }
        do throws(StorageError) {
            var next = due.lowerBound
            var parts = BatchParts()
            while next <= due.upperBound,
                let found = try log.entries(
                    from: next, through: due.upperBound, maxBytes: Self.readBytes)
            {
                for stored in found {
                    let entry = try Entry(stored)
                    if let earlier = parts.add(entry) { try replay(earlier + [entry]) }
                }
                next += UInt64(found.count)
            }
            // The range may end inside a batch that spans several entries. Replay the entries read so far anyway: a
            // change from the last of them is already checkpointed, so the whole batch was committed.
            try replay(parts.held)
        } catch {
            return
        }
    }

    private func replay(_ entries: [Entry]) throws(StorageError) {
        for entry in entries {
            guard let changes = try entry.pageChanges else { continue }
            try replay(index: entry.id.index.rawValue, payload: changes)
        }
    }
}
