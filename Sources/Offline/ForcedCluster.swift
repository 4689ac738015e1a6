// ForcedCluster.swift: `--force-new-cluster`: makes a member the sole member of a new cluster, without confirmation.
// Belongs here: the steps, and running them only once. Never here: when (Server/Start/ForcedStart.swift), how members
// are dropped (Recovery.swift).

package import Member
internal import Storage

package enum ForcedCluster {
    /// Completes a run that crashed after the database got the new cluster ID but before the identity file did.
    ///
    /// - Returns: the new cluster's id; nil if nothing was interrupted.
    package static func finishInterrupted(
        in directory: DataDirectory
    ) throws(CommandError) -> UInt64? {
        let store: StoppedStore
        let cluster: UInt64
        do throws(CommandError) {
            store = try StoppedStore(directory)
            let number = try store.read { (connection) throws(StorageError) in
                try MetaTable(connection: connection).value(.clusterID) ?? 0
            }
            cluster = UInt64(bitPattern: number)
        } catch {
            // The store is empty or corrupt; leave that to the node's startup, where peers may repair it.
            return nil
        }
        guard cluster != 0, cluster != store.identity.identity.clusterID else { return nil }
        let recovery = try Recovery(store, name: nil, peerURLs: nil)
        let stored = try recovery.finish()
        try markApplied(in: directory)
        return stored.identity.clusterID
    }

    /// Drops all other members from a directory that this process has locked.
    ///
    /// Skips page checksum verification, which can take minutes; there is no other copy to fall back on anyway.
    package static func dropOtherMembers(
        in directory: DataDirectory
    ) throws(CommandError) -> (dropped: [String], cluster: UInt64) {
        let recovery = try Recovery(StoppedStore(directory), name: nil, peerURLs: nil)
        let dropped = recovery.otherMembers
        try recovery.applyUncommitted()
        try recovery.run(.advised)
        let stored = try recovery.finish()
        // Mark last, so that the next start repeats the operation after a crash.
        try markApplied(in: directory)
        return (dropped, stored.identity.clusterID)
    }

    // MARK: applying the flag only once

    /// Whether the flag was already applied and has been passed at every start since.
    package static func isApplied(in directory: DataDirectory) throws(CommandError) -> Bool {
        try onDisk(of: directory) { (disk) throws(DiskError) in
            try disk.exists(directory.forcedMarkerPath)
        }
    }

    /// Records that the flag was applied, so that later starts keep the members added since.
    package static func markApplied(in directory: DataDirectory) throws(CommandError) {
        try onDisk(of: directory) { (disk) throws(DiskError) in
            try disk.replace(directory.forcedMarkerPath, with: markText)
        }
    }

    /// Called on a start without the flag, so that the flag takes effect again the next time it is passed.
    package static func clearMark(in directory: DataDirectory) throws(CommandError) {
        guard try isApplied(in: directory) else { return }
        try onDisk(of: directory) { (disk) throws(DiskError) in
            try disk.remove(directory.forcedMarkerPath)
            try disk.syncDirectory(directory.path)
        }
    }

    private static func onDisk<Result>(
        of directory: DataDirectory, _ body: (any Disk) throws(DiskError) -> Result
    ) throws(CommandError) -> Result {
        do throws(DiskError) {
            return try body(directory.disk)
        } catch {
            throw .store(.disk(error), directory: directory.path)
        }
    }

    private static let markText = """
        --force-new-cluster was applied here. While this file exists the flag is ignored, because it would drop
        members added since. The next start without the flag removes this file.

        """
}
