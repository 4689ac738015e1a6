// SnapshotCopy.swift: replaces a standby's keys, leases and users with a snapshot of the source.
// Belongs here: the order of the steps. Never here: when the data may be replaced (SourceFollower.swift).
// The copy goes through the log, so all members get the same pages. After an interruption it starts again.

internal import Etcd
internal import Member
internal import Offline
internal import Storage

extension StandbyStore {
    /// Changes nothing until the whole snapshot is on disk and verified.
    func copy(from source: SourceClient, at header: ResponseHeader, beside path: String)
        throws(StandbyFailure)
    {
        let second = host.second
        let snapshot = try source.snapshot(beside: path)
        let (last, users, rows) = try spooling { () throws(CommandError) in
            (try snapshot.revision(), try snapshot.users(), try snapshot.leases())
        }
        // Clients have seen the present revisions, and can learn that those are void only from a compaction.
        guard max(1, snapshot.compacted) >= revision + (record.phase == .copying ? 0 : 1) else {
            throw .failed(
                "the source is not compacted beyond the standby's revision \(revision), so its data cannot replace "
                    + "the standby's in place: compact it, or start a new standby with empty data directories"
            )
        }
        try apply(.beginCopy(compacted: snapshot.compacted))
        try erase()
        try apply(.users(users, second: second))
        let ids = Set(rows.map(\.id))
        try apply(leases: rows, removed: try leases().map(\.id).filter { !ids.contains($0) })
        var (changes, bytes): ([SourceChange], Int) = ([], 0)
        while let change = try spooling(snapshot.nextChange) {
            changes.append(change)
            bytes += change.byteCount
            guard bytes >= commandBytes else { continue }
            try apply(.rows(changes))
            (changes, bytes) = ([], 0)
        }
        try apply(.rows(changes))
        try apply(.endCopy(revision: max(last, header.revision), sourceClusterID: header.clusterID))
    }

    private func erase() throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.oldKeysKept.isPlanted { return }
        #endif
        while try !apply(.erase).isEmpty {}
    }
}
