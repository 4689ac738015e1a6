// DataDirectory+Diverged.swift: a directory whose store has committed other writes than its peers.
// Belongs here: the marker file and the advice. Never here: detecting the divergence (Replica.swift,
// CorruptionMonitor.swift, SnapshotFetch.swift).
// Why: the evidence disappears once the peers have dropped their log and rewritten the pages in question. A later start
// would then replace the store with their snapshot. Unlike a superseded member, this one never rejoins automatically,
// because its data may be the copy to keep.

package import Storage

extension DataDirectory {
    /// The marker's name; only its existence counts, so that it needs no space on a full disk.
    package static let divergedName = "DIVERGED"

    private var divergedPath: String { "\(path)/\(Self.divergedName)" }

    package func hasDiverged() throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in try disk.exists(divergedPath) }
    }

    /// Durably creates the marker, so that no later start serves or replaces this store.
    package func markDiverged() throws(StorageError) {
        try onDisk { () throws(DiskError) in
            _ = try disk.open(divergedPath, create: true)
            try disk.syncDirectory(path)
        }
    }

    /// Durably removes the marker, once the store has become that of a new cluster.
    package func clearDiverged() throws(StorageError) {
        guard try hasDiverged() else { return }
        try onDisk { () throws(DiskError) in
            try disk.remove(divergedPath)
            try disk.syncDirectory(path)
        }
    }

    /// The cause and the remedies; `root` is the directory that `--data-dir` names.
    package static func divergenceAdvice(on root: String) -> String {
        """
        this member and its peers have committed different writes, probably because a majority was started on older \
        disks or VM snapshots. This member keeps its data, which may be the only copy of those writes, and serves no \
        requests. "martlet export \(root.shellWord) --out FILE" saves its keys. Then choose whose data to keep. If \
        that is the peers' and they have a leader, move \(root) away and start with --initial-cluster-state=existing. \
        Otherwise stop all members, and run "martlet recover" on the one whose data you keep, here with \
        --data-dir=\(root.shellWord). See "Disk images" in Troubleshooting.md
        """
    }
}
