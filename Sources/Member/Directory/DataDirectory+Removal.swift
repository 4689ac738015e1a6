// DataDirectory+Removal.swift: the data directory of a member that was removed from its cluster and may rejoin.
// Belongs here: the marker REMOVED, and reinitializing the directory. Never here: when a member may join (Settings).

package import Storage

extension DataDirectory {
    private static let removalName = "REMOVED"

    private var removalMark: String { "\(path)/\(Self.removalName)" }

    /// Whether the directory's member was removed from the cluster, so that its data may be discarded.
    package func wasRemoved() throws(StorageError) -> Bool {
        do throws(DiskError) {
            return try disk.exists(removalMark)
        } catch {
            throw .disk(error)
        }
    }

    /// Durably records that the cluster has removed this member.
    package func noteRemoval() throws(StorageError) {
        do throws(DiskError) {
            let file = try disk.open(removalMark, create: true)
            try file.write(
                Array(
                    "The cluster has removed this member. With --martlet-members it rejoins as a new member.\n"
                        .utf8),
                at: 0)
            try file.sync()
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    /// Initializes the directory for a new member, deleting the data of a removed member.
    ///
    /// The removal marker is deleted last, so that after a crash the next start deletes any leftovers again.
    package func initialize(as identity: StoredIdentity) throws(StorageError) {
        if try wasRemoved() { try removeStore() }
        try setIdentity(identity)
        do throws(DiskError) {
            try disk.remove(removalMark)
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }
}
