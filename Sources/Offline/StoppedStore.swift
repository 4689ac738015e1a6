// StoppedStore.swift: the store of a member that does not run, opened by a command.
// Belongs here: opening as the server does, and everything that its log says. Never here: changing it.

package import Member
internal import Settings
package import Storage

/// A locked data directory with its store.
package final class StoppedStore {
    let directory: DataDirectory
    let identity: StoredIdentity
    package let opened: OpenedStore

    /// Whether a directory has a store, or the beginnings of one.
    package static func exists(in directory: String) throws(CommandError) -> Bool {
        let layout = try DataLayout(directory)
        return layout.hasStore || layout.isUnmounted
    }

    /// Opens it, as a start of the server does.
    ///
    /// - Parameters:
    ///   - writes: false to leave every file as it is.
    ///   - logFolder: where `--wal-dir` has the log; nil for wherever the store says.
    package convenience init(_ path: String, writes: Bool = true, logFolder: String? = nil)
        throws(CommandError)
    {
        guard InputFile.isDirectory(path) else { throw .refused("\(path) is not a directory") }
        let layout = try DataLayout(path)
        try layout.checkConsistent()
        let folder = layout.hasStore ? layout.folder : path
        // Looked for first: a directory that is none of ours gets no lock file.
        guard
            ["\(folder)/identity", DataDirectory.marker(folder)].contains(where: InputFile.isFile),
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

    /// Opens that of a directory which this process has locked.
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

    /// Applies entries of the log that are not known to be committed; returns how many.
    ///
    /// Whoever wrote them may have been told that they are: this member cannot know.
    package func applyUncommitted() throws(CommandError) -> Int {
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try opened.applyRest()
        }
    }

    /// Compares every page with its checksum.
    package func checkPages() throws(CommandError) {
        try opened.pages.checkAll(in: directory.path)
    }

    /// Reads the tables as of everything that was applied.
    package func read<Result>(
        _ body: (Connection) throws(StorageError) -> Result
    ) throws(CommandError) -> Result {
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try body(try opened.pages.openReader().connection)
        }
    }
}

extension PageStore {
    /// Compares every page of the database file with its checksum, and says how far it is.
    ///
    /// - Parameter directory: the one it lies in.
    /// - Throws: `store` with the first page that is damaged.
    func checkAll(in directory: String) throws(CommandError) {
        let total = UInt64(checkpointState.pageCount)
        let progress = Progress("checking pages", total: total)
        var next: UInt32? = total > 0 ? 1 : nil
        while let page = next {
            let result = try withStorageErrors(in: directory) { () throws(StorageError) in
                try scrub(from: page, count: 1 << 14)
            }
            if let bad = result.corruptPages.first {
                throw .store(
                    .corruptPage(page: bad, reason: "its bytes do not match their checksum"),
                    directory: directory)
            }
            next = result.nextPage
            progress.update(UInt64(page))
        }
        progress.finish("\(total) pages")
    }
}
