// SupersededStore.swift: keeps the store of a member that rejoins the cluster which it had forgotten.
// Belongs here: completing the database file. Never here: names and their order (DataDirectory+Superseded.swift).

package import Member
internal import Storage

/// Sets a superseded store aside without losing a write that it acknowledged.
package enum SupersededStore {
    /// Writes the whole log into the database file, and moves that out of the way.
    ///
    /// - Returns: the new path of the file; nil if the store was empty.
    package static func setAside(in directory: DataDirectory) throws(CommandError) -> String? {
        let hasTables = try withStorageErrors(in: directory.path) { () throws(StorageError) in
            guard try directory.identity() != nil else { return false }
            let opened = try OpenedStore(directory: directory, disk: directory.disk, seed: 0)
            return opened.pages.committedState.pageCount > 0
        }
        if hasTables { try complete(StoppedStore(directory)) }
        return try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try directory.setSupersededStoreAside()
        }
    }

    private static func complete(_ store: StoppedStore) throws(CommandError) {
        _ = try store.applyUncommitted()
        let pages = store.opened.pages
        guard pages.committedState.databaseHash != pages.checkpointState.databaseHash else {
            return
        }
        try StoppedTables(store).finish()
    }
}
