// PageRepair+Log.swift: another member's copies of pages put to use: older ones are brought up to date by the own log.
// Belongs here: reading the entries, telling the replica. Never here: what entries do to pages
// (Storage/Snapshot/PageRepair.swift).

internal import Raft
internal import Storage

extension PageRepair {
    /// Bytes of entries read at a time.
    private static let readBytes = 1 << 20

    /// Mends bad pages with the copies that came, and tells the replica.
    ///
    /// - Returns: those that are still bad.
    /// - Throws: as `finish`. A write or a sync that failed ends the node, as in a checkpoint.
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

    /// Lays over older copies what the log says has changed since.
    ///
    /// Ends early at an entry that can't be read: copies that would need it turn out to be wrong, and a snapshot is
    /// what is left.
    private func replay(_ log: LogStore) {
        guard let due = missingEntries(logBeginsAt: log.firstIndex) else { return }
        do throws(StorageError) {
            var next = due.lowerBound
            var parts = BatchParts()
            while next <= due.upperBound,
                let found = try log.entries(
                    from: next, through: due.upperBound, maxBytes: Self.readBytes)
            {
                for entry in found { try replay(parts.add(Entry(entry))) }
                next += UInt64(found.count)
            }
            // The last of them changed a page of the file, so their batch was finished.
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
