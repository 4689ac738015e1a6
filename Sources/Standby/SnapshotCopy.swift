// SnapshotCopy.swift: replaces a standby's keys, leases and users with a snapshot of the source.
// Belongs here: the order of the steps. Never here: when the data may be replaced (SourceFollower.swift).
// The copy goes through the log, so all members get the same pages. After an interruption it starts again.

internal import Formatting
internal import Etcd
internal import Member
internal import Offline
internal import Storage

extension StandbyStore {
    /// Changes nothing until the whole snapshot is on disk and verified.
    func copy(
        from source: SourceClient, at header: ResponseHeader, beside path: String,
        quotaBytes: Int64?
    )
        throws(StandbyFailure)
    {
        let second = host.second
        let snapshot = try source.snapshot(beside: path)
        let (size, users, rows) = try spooling { () throws(CommandError) in
            (
                try snapshot.measure(changeBytesMax: budget.messageBytes), try snapshot.users(),
                try snapshot.leases()
            )
        }
        // Watches learn that the present data is void only if the revision after it is compacted too.
        let needed = record.phase == .copying ? revision : revision + 2
        guard max(1, snapshot.compacted) >= needed else {
            throw .failed(
                "the data can be replaced only from a source that is compacted to revision \(needed) or later: "
                    + (header.revision >= needed ? "compact it, or " : "")
                    + "start a new standby with empty data directories")
        }
        guard size.bytes <= quotaBytes ?? .max else {
            throw .failed(
                "the source's data needs about \(Units.size(size.bytes)): raise the standby's --quota-backend-bytes"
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
        try apply(
            .endCopy(
                revision: max(size.revision, header.revision), sourceClusterID: header.clusterID))
    }

    private func erase() throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.oldKeysKept.isPlanted { return }
        #endif
        while try !apply(.erase).isEmpty {}
    }
}
