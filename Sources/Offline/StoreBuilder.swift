// StoreBuilder.swift: makes a data directory: empty until it is whole.
// Belongs here: the order of files, what a crash leaves. Never here: what goes into the tables.
// A marker is the first file that is made durable and the last that goes: with it the directory is nobody's,
// the server refuses it, and the next restore begins by emptying it.

internal import Bolt
package import Member
package import Storage

/// A new store under construction, durable after `finish`; confined to its thread.
package final class StoreBuilder: TableTarget {
    package let path: String
    private let disk: any Disk
    private let segmentBytes: Int
    /// Whether nobody is to be told on the terminal how far it is: a server makes this store.
    let isQuiet: Bool
    private let directory: DataDirectory
    private var pages: PageStore?
    private var writer: Connection?
    private var index: UInt64 = 0
    private var term = StoreBuilder.term

    /// The term of everything that a new store begins with, unless it continues another log.
    static let term: UInt64 = 1
    /// Page versions in memory above which they are written to the file.
    private static let overlayBytesMax = 32 << 20
    /// Clean pages in memory: the system has the rest, and an import stays below 200 MB whatever its size.
    private static let cacheBytes = 32 << 20

    /// Takes a directory that does not exist, is empty, or is what an interrupted attempt left.
    ///
    /// - Parameters:
    ///   - logFolder: where the log is to lie; nil for the directory itself.
    ///   - segmentBytes: the size of the log's segments.
    init(
        path: String, logFolder: String? = nil, disk: any Disk,
        segmentBytes: Int = Storage.LogLimits.segmentBytes
    ) throws(CommandError) {
        self.path = path
        self.segmentBytes = segmentBytes
        isQuiet = false
        self.disk = disk
        directory = try withStorageErrors(in: path) { () throws(StorageError) in
            try DataDirectory(unfinished: path, logFolder: logFolder, disk: disk)
        }
    }

    /// Begins in a directory that this process has locked and that has no owner yet; what was begun in it goes.
    init(
        in directory: DataDirectory, segmentBytes: Int = Storage.LogLimits.segmentBytes
    ) throws(CommandError) {
        path = directory.path
        disk = directory.disk
        isQuiet = true
        self.segmentBytes = segmentBytes
        self.directory = directory
        try withStorageErrors(in: path) { () throws(StorageError) in try directory.removeStore() }
    }

    /// Copies a database that was checked.
    package func adopt(_ image: MartletImage, at start: LogStart = .first) throws(CommandError) {
        let progress = Progress(
            "copying pages", total: image.file.byteCount, isQuiet: isQuiet)
        try adopt(pageCount: image.pageCount, header: try image.header(), at: start) {
            (buffer, offset) throws(StorageError) in
            do throws(BoltError) {
                try image.file.read(into: buffer, at: offset)
            } catch {
                throw .corrupt(file: image.file.path, offset: offset, reason: "\(error)")
            }
            progress.update(offset)
        }
        progress.finish("\(image.pageCount) pages")
    }

    /// Copies pages from anywhere.
    ///
    /// - Parameter read: fills the buffer from an offset of the database.
    func adopt(
        pageCount: UInt32, header: StateHeader, at start: LogStart = .first,
        read: (UnsafeMutableRawBufferPointer, UInt64) throws(StorageError) -> Void
    ) throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try PageStore.create(
                disk: disk, directory: path, pageCount: pageCount, header: header,
                index: start.index, term: start.term, read: read)
        }
        term = start.term
    }

    /// The connection that writes; opened at the first use.
    private func open() throws(StorageError) -> (PageStore, Connection) {
        if let pages, let writer { return (pages, writer) }
        let opened = try PageStore.open(
            disk: disk, directory: path, options: PageStoreOptions(cacheBytes: Self.cacheBytes))
        try opened.finishRecovery()
        index = opened.committedState.index
        let connection = try opened.openWriter()
        (pages, writer) = (opened, connection)
        return (opened, connection)
    }

    /// The connection, for statements that outlive one transaction; they go before `finish`.
    package func openConnection() throws(StorageError) -> Connection {
        try open().1
    }

    /// Begins a transaction.
    package func begin() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try open().1.execute("BEGIN IMMEDIATE")
        }
    }

    /// Ends a transaction; what it wrote becomes one step of the store's history.
    package func commit() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            let (pages, connection) = try open()
            let header = try StateHeader(storedOn: connection)
            try connection.execute("COMMIT")
            _ = try pages.encode(header: header)
            index += 1
            pages.seal(index: index, term: term)
            pages.publish(through: index, term: term)
            if pages.overlayBytes > Self.overlayBytesMax { try pages.checkpointWithoutLog() }
        }
    }

    /// The hash of all pages as they are now.
    package func databaseHash() throws(CommandError) -> UInt64 {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try open().0.committedState.databaseHash
        }
    }

    /// Makes the file of the database whole by itself, and closes it.
    func closeDatabase() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try open().0.checkpointWithoutLog()
            // The connection goes before the pages beneath it.
            writer = nil
            pages = nil
        }
    }

    /// Makes the directory a member's, durably.
    ///
    /// - Parameters:
    ///   - seed: for the new log's salt.
    ///   - termMin: the member's current term is at least this; unlike the log's start, it may differ between members.
    package func finish(
        _ identity: StoredIdentity, seed: UInt64, termMin: UInt64 = 0
    ) throws(CommandError) {
        try closeDatabase()
        try withStorageErrors(in: path) { () throws(StorageError) in
            let (log, _) = try LogStore.open(
                disk: disk, directory: directory.logPath,
                options: LogOptions(salt: seed, segmentBytes: segmentBytes))
            try log.alignAfterSnapshot(index: index, term: term)
            if termMin > term {
                _ = try log.append(
                    [], hardState: LogHardState(term: termMin, vote: 0, commit: index))
                while try log.flush() != nil {}
            }
            try directory.setIdentity(identity)
            try directory.markFinished()
        }
    }
}
