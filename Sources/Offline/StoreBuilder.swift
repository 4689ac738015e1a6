// StoreBuilder.swift: builds a data directory, which is unusable until it is complete.
// Belongs here: write order and crash safety. Never here: the contents of the tables.
// `init(path:)` makes a marker file durable first, and `finish` removes it last. While the marker exists, the server
// refuses the directory, and the next restore starts by emptying the directory.

internal import Bolt
package import Member
package import Raft
package import Storage

/// A new store under construction, durable after `finish`; confined to one thread.
package final class StoreBuilder: TableTarget {
    package let path: String
    private let disk: any Disk
    private let segmentBytes: Int
    /// Suppresses progress output; set when a server builds the store.
    let isQuiet: Bool
    private let directory: DataDirectory
    private var pages: PageStore?
    private var writer: Connection?
    private var index: UInt64 = 0
    private var term = StoreBuilder.term

    /// The initial term of a new store, unless it continues another log.
    static let term: UInt64 = 1
    /// In-memory page versions above this size trigger a checkpoint.
    private static let overlayBytesMax = 32 << 20
    /// The page cache size, which is fixed so that it does not grow with the import; the OS caches the rest.
    private static let cacheBytes = 32 << 20

    /// Starts in a directory that is missing, empty, or left over from an interrupted attempt.
    ///
    /// - Parameter logFolder: a separate log directory; nil to keep the log in `path`.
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

    /// Starts in a directory that this process has locked and that has no identity yet; removes any partial store.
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

    /// Copies a verified database.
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

    /// Copies the pages of a database from any source.
    ///
    /// - Parameter read: fills the buffer with the bytes at an offset of the database.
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

    /// Opens the page store and its write connection on first use.
    private func open() throws(StorageError) -> (PageStore, Connection) {
        if let pages, let writer { return (pages, writer) }
        let opened = try PageStore.open(
            disk: disk, directory: path, options: PageStoreOptions(cacheBytes: Self.cacheBytes))
        try opened.finishRecovery()
        index = opened.committedState.index
        let connection = try opened.openWriter()
        pages = opened
        writer = connection
        return (opened, connection)
    }

    /// The write connection, for statements that outlive a transaction; release them before `finish`.
    package func openConnection() throws(StorageError) -> Connection {
        try open().1
    }

    package func begin() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try open().1.execute("BEGIN IMMEDIATE")
        }
    }

    /// Commits the transaction and publishes its pages under the next log index.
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

    package func databaseHash() throws(CommandError) -> UInt64 {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try open().0.committedState.databaseHash
        }
    }

    /// Checkpoints all pages into the database file and closes it.
    func closeDatabase() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try open().0.checkpointWithoutLog()
            // Close the connection before the page store that it uses.
            writer = nil
            pages = nil
        }
    }

    /// Creates the log and writes the member's identity, which durably completes the directory.
    ///
    /// - Parameters:
    ///   - seed: for the new log's salt.
    ///   - termMin: a lower bound for this member's current term; it may differ between members.
    package func finish(
        _ identity: StoredIdentity, seed: UInt64, termMin: Term = .zero
    ) throws(CommandError) {
        try closeDatabase()
        try withStorageErrors(in: path) { () throws(StorageError) in
            let (log, _) = try LogStore.open(
                disk: disk, directory: directory.logPath,
                options: LogOptions(salt: seed, segmentBytes: segmentBytes))
            try log.alignAfterSnapshot(index: index, term: term)
            if termMin > Term(term) {
                _ = try log.append(
                    [], hardState: LogHardState(term: termMin.rawValue, vote: 0, commit: index))
                while try log.flush() != nil {}
            }
            try directory.setIdentity(identity)
            try directory.markFinished()
        }
    }
}
