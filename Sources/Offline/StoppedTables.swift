// StoppedTables.swift: changes the tables of a stopped member atomically.
// Belongs here: installing the changed pages on disk. Never here: the changes (Recovery.swift, EtcdV2Backfill.swift),
// whether other members have to agree.

internal import Member
internal import Storage

/// Writes to a stopped member's store without replication; nothing reaches the disk before `finish`.
final class StoppedTables: TableTarget {
    let path: String
    /// Opened lazily and closed by `finish`; it must be closed before the page store.
    private var writer: Connection?
    private let store: StoppedStore
    private let pages: PageStore
    private var index: UInt64
    private let term: UInt64

    private static let chunkBytes = 512 << 10

    /// - Parameter store: a store whose whole log has been applied.
    init(_ store: StoppedStore) {
        self.store = store
        path = store.directory.path
        pages = store.opened.pages
        let state = pages.committedState
        // The log of a diverged store ends with entries that were not applied, and the new state must follow them.
        index = max(state.index, store.opened.recovered.lastIndex)
        term = max(state.term, store.opened.recovered.hardState.term) + 1
    }

    func openConnection() throws(StorageError) -> Connection {
        if let writer { return writer }
        let opened = try pages.openWriter()
        writer = opened
        return opened
    }

    func begin() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try openConnection().execute("BEGIN IMMEDIATE")
        }
    }

    func commit() throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            let connection = try openConnection()
            let header = try StateHeader(storedOn: connection)
            try connection.execute("COMMIT")
            _ = try pages.encode(header: header)
            index += 1
            pages.seal(index: index, term: term)
            pages.publish(through: index, term: term)
        }
    }

    /// Durably replaces the store on disk with the changed state.
    func finish() throws(CommandError) {
        writer = nil
        try withStorageErrors(in: path) { () throws(StorageError) in
            let disk = store.directory.disk
            // A partly received snapshot from another member belongs to the old state.
            try SnapshotStaging.discard(disk: disk, directory: path)
            let staging = try SnapshotStaging.open(
                disk: disk, directory: path, base: pages.checkpointState)
            try staging.begin(pages.committedState)
            let source = try pages.openSnapshotSource(for: staging.baseline)
            while let chunk = try source.next(bytesMax: Self.chunkBytes) { try staging.add(chunk) }
            _ = try staging.finish()
            let result = try SnapshotStaging.installIfComplete(
                disk: disk, directory: path, log: store.opened.log)
            guard case .installed = result else {
                throw .busy(what: "the new state was not installed: \(result)")
            }
        }
    }
}
