// DataDirectory+Removal.swift: a directory whose member was removed from its cluster, and may join it again.
// Belongs here: the file that says so, and making the directory anew. Never here: when a member may join (Settings).

package import Storage

extension DataDirectory {
    private static let removalName = "REMOVED"

    private var removalMark: String { "\(path)/\(Self.removalName)" }

    /// Whether its member was removed: nobody needs its data any more.
    package func wasRemoved() throws(StorageError) -> Bool {
        do throws(DiskError) {
            return try disk.exists(removalMark)
        } catch {
            throw .disk(error)
        }
    }

    /// Notes that the cluster has removed this member.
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

    /// Makes the directory that of a member that has nothing yet; what a removed one had goes.
    ///
    /// The mark of the removal goes last: whatever a crash leaves is of a removed member, and is removed again.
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
