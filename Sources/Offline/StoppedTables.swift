// StoppedTables.swift: the tables of a stopped member while they are changed, all at once or not at all.
// Belongs here: from pages in memory to the disk. Never here: what is changed (Recovery.swift, EtcdV2Backfill.swift),
// whether other members have to agree.

internal import Member
internal import Storage

/// The store of a member that needs nobody's consent; nothing of it is on the disk before `finish`.
final class StoppedTables: TableTarget {
    let path: String
    /// Nil before the first use, and from the end on: it goes before the pages beneath it.
    private var writer: Connection?
    private let store: StoppedStore
    private let pages: PageStore
    private var index: UInt64
    private let term: UInt64

    private static let chunkBytes = 512 << 10

    /// - Parameter store: everything that its log has was applied.
    init(_ store: StoppedStore) {
        self.store = store
        path = store.directory.path
        pages = store.opened.pages
        let state = pages.committedState
        index = state.index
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

    /// Puts the store in the place of the one on the disk, durably.
    func finish() throws(CommandError) {
        writer = nil
        try withStorageErrors(in: path) { () throws(StorageError) in
            let disk = store.directory.disk
            // What another member had begun to send is of the former state.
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
