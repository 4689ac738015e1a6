// StoppedStore.swift: the store of a stopped member, opened by a command.
// Belongs here: opening the store and replaying its log as the server does. Never here: changing it.

package import Member
internal import Settings
package import Storage

/// A locked data directory with its store.
package final class StoppedStore {
    let directory: DataDirectory
    let identity: StoredIdentity
    package let opened: OpenedStore

    /// Replaces the advice to prefer the highest term and index, which compare only logs of one history.
    package var divergenceWarning: String? {
        guard case .success(true) = Result(catching: { try directory.hasDiverged() }) else {
            return nil
        }
        return
            "This member and its peers have committed different writes, so a higher term or index does not mean "
            + "newer data. See \"Disk images\" in Troubleshooting.md."
    }

    /// Whether a directory has a store, even one on a volume that is not mounted.
    package static func exists(in directory: String) throws(CommandError) -> Bool {
        let layout = try DataLayout(directory)
        return layout.hasStore || layout.isUnmounted
    }

    /// Opens the store as server startup does.
    ///
    /// - Parameters:
    ///   - writes: false to leave all files unchanged.
    ///   - logFolder: the value of `--wal-dir`; nil for the location that the store records.
    package convenience init(_ path: String, writes: Bool = true, logFolder: String? = nil)
        throws(CommandError)
    {
        guard InputFile.isDirectory(path) else { throw .refused("\(path) is not a directory") }
        let layout = try DataLayout(path)
        try layout.checkConsistent()
        let folder = layout.hasStore ? layout.folder : path
        // Check before opening, so that no lock file is created in an unrelated directory.
        guard
            ["\(folder)/\(FileName.identity)", DataDirectory.marker(folder)].contains(
                where: InputFile.isFile),
            layout.hasStore
        else {
            throw .refused(
                InputFile.isFile("\(folder)/db")
                    ? "\(BootstrapError.identityMissing(directory: folder))"
                    : "\(path) is not a Martlet data directory")
        }
        layout.warnIfBothStores(reading: "Martlet")
        try self.init(try layout.openStopped(writes: writes, logFolder: logFolder))
    }

    /// Opens the store in a directory that this process has already locked.
    init(_ directory: DataDirectory) throws(CommandError) {
        self.directory = directory
        let path = directory.path
        (identity, opened) = try withStorageErrors(in: path) { () throws(StorageError) in
            guard let identity = try directory.identity() else {
                throw .unfinished(directory: path)
            }
            var generator = SystemRandomNumberGenerator()
            let opened = try OpenedStore(
                directory: directory, disk: directory.disk, seed: generator.next())
            return (identity, opened)
        }
        guard opened.pages.committedState.pageCount > 0 else {
            throw .refused("\(path) holds no data yet: its member has not been initialized")
        }
    }

    /// Applies the log entries that are not known to be committed; returns their count.
    ///
    /// They may have been acknowledged to clients without this member learning of the commit.
    package func applyUncommitted() throws(CommandError) -> Int {
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try opened.applyUncommitted(hasDiverged: try directory.hasDiverged())
        }
    }

    /// Verifies the checksum of every page.
    package func checkPages() throws(CommandError) {
        try opened.pages.checkAll(in: directory.path)
    }

    /// Runs `body` on the state that includes all applied entries.
    package func read<Result>(
        _ body: (Connection) throws(StorageError) -> Result
    ) throws(CommandError) -> Result {
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try body(try opened.pages.openReader().connection)
        }
    }
}

extension PageStore {
    /// Verifies the checksum of every page in the database file, with a progress display.
    ///
    /// - Throws: `store` for the first corrupt or unreadable page.
    func checkAll(in directory: String) throws(CommandError) {
        let total = UInt64(checkpointState.pageCount)
        let progress = Progress("checking pages", total: total)
        var next: UInt32? = total > 0 ? 1 : nil
        while let page = next {
            let result = try withStorageErrors(in: directory) { () throws(StorageError) in
                try scrub(from: page, count: 1 << 14)
            }
            if let bad = result.corruptPages.first {
                throw .store(result.error(of: bad), directory: directory)
            }
            next = result.nextPage
            progress.update(UInt64(page))
        }
        progress.finish("\(total) pages")
    }
}
