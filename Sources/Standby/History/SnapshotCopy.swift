// SnapshotCopy.swift: replaces a standby's keys, leases and users with a snapshot of the source.
// Belongs here: the order of the steps. Never here: when the data may be replaced (Resynchronization.swift).
// The copy goes through the log, so all members get the same pages. After an interruption it starts again.

internal import Etcd
internal import Formatting
internal import Member
internal import Offline
internal import Storage

extension StandbyStore {
    /// What a row takes in a store beside its key and value, roughly.
    private static let rowBytes = 48

    /// Changes nothing unless the whole snapshot fits.
    ///
    /// - Parameters:
    ///   - header: the source's header before the download.
    ///   - backup: where the present data is kept; empty if an operator has discarded it.
    func copy(_ snapshot: SourceSnapshot, at header: ResponseHeader, second: Int64, backup: String)
        throws(StandbyFailure)
    {
        let last = try measure(snapshot)
        let users = try spooling(snapshot.users)
        let rows = try spooling(snapshot.leases)
        guard last >= header.revision else {
            throw .failed("the snapshot comes from a member that lags")
        }
        guard last > revision || last == revision && record.phase == .copying else {
            throw .failed(
                "the data can be replaced only from a source that has passed revision \(revision): "
                    + "start a new standby with empty data directories and a new place for backups")
        }
        // The revision never decreases, and watches of the present data must learn that it is void.
        let gapStart = record.phase == .copying ? record.gapStart : revision
        let floor = max(gapStart > 0 ? min(gapStart + 2, last) : 0, revision > 1 ? revision : 0)
        try apply(
            .beginCopy(compacted: max(snapshot.compacted, floor), second: second, backup: backup))
        try erase()
        try apply(.users(users, second: second))
        let ids = Set(rows.map(\.id))
        try apply(leases: rows, removed: try leases().map(\.id).filter { !ids.contains($0) })
        var changes: [SourceChange] = []
        var bytes: Int = 0
        try forEachChange(in: snapshot) { (change) throws(StandbyFailure) in
            changes.append(change)
            bytes += change.byteCount
            guard bytes >= commandBytes else { return }
            try apply(rows: changes)
            changes = []
            bytes = 0
        }
        try apply(rows: changes)
        try apply(.endCopy(revision: last, sourceClusterID: header.clusterID))
        needsSnapshot = false
    }

    /// Checks the snapshot against the standby's limits, and returns its revision.
    private func measure(_ snapshot: SourceSnapshot) throws(StandbyFailure) -> Int64 {
        var last = max(1, snapshot.compacted)
        var bytes = 0
        try forEachChange(in: snapshot) { (change) throws(StandbyFailure) in
            let size = change.key.count + change.value.count
            guard size <= options.budget.messageBytes else {
                throw .failed(
                    "the source has a value of \(Units.size(size)): raise the standby's memory limit"
                )
            }
            last = max(last, change.record.revision.main)
            bytes = bytes + size + Self.rowBytes
        }
        bytes += bytes / 8
        guard bytes <= options.quotaBytes ?? .max else {
            throw .failed(
                "the source's data needs about \(Units.size(bytes)): raise the standby's quota-backend-bytes"
            )
        }
        return max(last, snapshot.bumpedRevision)
    }

    private func erase() throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.oldKeysKept.isPlanted { return }
        #endif
        while try !apply(.erase).isEmpty {}
    }
}
