// SupersededStore.swift: preserves a member's store when the member rejoins a cluster that it had lost track of.
// Belongs here: completing the database file. Never here: file names and rename order (DataDirectory+Superseded.swift).

package import Member
internal import Storage

/// Sets a superseded store aside without losing a write that it acknowledged.
package enum SupersededStore {
    /// Applies the whole log to the database file, and moves the file aside.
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
