// ForcedCluster.swift: `--force-new-cluster`: a member becomes the only one of a new cluster, without a question.
// Belongs here: the steps, and that they are taken once. Never here: when (Server/Start/ForcedStart.swift), how
// members are dropped (Recovery.swift).

package import Member
internal import Storage

/// Carries the flag out.
package enum ForcedCluster {
    /// Ends what a crash has interrupted: then the database is the new cluster's, and the directory is not.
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
            // There is nothing yet, or it is damaged: that is for the node to judge, which others may mend.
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
    /// Pages are not compared with their checksums before, which can take minutes: whoever needs this has no copy.
    package static func dropOtherMembers(
        in directory: DataDirectory
    ) throws(CommandError) -> (dropped: [String], cluster: UInt64) {
        let recovery = try Recovery(StoppedStore(directory), name: nil, peerURLs: nil)
        let dropped = recovery.otherMembers
        try recovery.applyUncommitted()
        try recovery.run(.advised)
        let stored = try recovery.finish()
        // Last: until then a crash leaves what the next start does again.
        try markApplied(in: directory)
        return (dropped, stored.identity.clusterID)
    }

    // MARK: once

    /// Whether the flag was heeded, and given at each start since.
    package static func isApplied(in directory: DataDirectory) throws(CommandError) -> Bool {
        try onDisk(of: directory) { (disk) throws(DiskError) in
            try disk.exists(directory.forcedMark)
        }
    }

    /// Notes that the flag was heeded: members that are there from now on stay.
    package static func markApplied(in directory: DataDirectory) throws(CommandError) {
        try onDisk(of: directory) { (disk) throws(DiskError) in
            try disk.replace(directory.forcedMark, with: markText)
        }
    }

    /// A start without the flag: the next one with it is meant anew.
    package static func clearMark(in directory: DataDirectory) throws(CommandError) {
        guard try isApplied(in: directory) else { return }
        try onDisk(of: directory) { (disk) throws(DiskError) in
            try disk.remove(directory.forcedMark)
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
