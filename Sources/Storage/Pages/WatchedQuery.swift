// WatchedQuery.swift: the result of a query, which is run again only after one of its pages has changed.
// Belongs here: the reader and the cached result. Never here: noticing the change (PageWatch.swift).

/// Confined to one thread at a time; a store can have only one.
package final class WatchedQuery<Value> {
    private let pages: PageStore
    private let query: (Connection) throws(StorageError) -> Value
    private var reader: StoreReader?
    private var value: Value
    /// The log index of the state whose pages are watched.
    private var index: UInt64?

    /// - Parameters:
    ///   - empty: the result for a database without pages.
    ///   - query: must depend only on rows, because every batch changes page 1, which is therefore not watched.
    package init(
        of pages: PageStore, empty: Value,
        _ query: @escaping (Connection) throws(StorageError) -> Value
    ) {
        self.pages = pages
        self.query = query
        value = empty
    }

    /// Has `notify` called, on any thread, at the first change after each successful `current`.
    package func onChange(_ notify: @escaping @Sendable () -> Void) {
        pages.watch.setNotification(notify)
    }

    /// The result for the published state.
    package func current() throws(StorageError) -> Value {
        guard pages.watch.takeChange() else { return value }
        do throws(StorageError) {
            // After an error the connection's state is unknown, so it is kept only on success.
            let reader = if let kept = reader.take() { kept } else { try openReader() }
            try run(on: reader)
            self.reader = reader
            return value
        } catch {
            pages.watch.keepChange()
            throw error
        }
    }

    private func openReader() throws(StorageError) -> StoreReader {
        let reader = try pages.openReader()
        // Preparing the statements again would be most of each run.
        reader.connection.spareStatements = [:]
        return reader
    }

    private func run(on reader: StoreReader) throws(StorageError) {
        // A transaction pins its state when it reads its first row.
        try reader.connection.statement("BEGIN").run()
        _ = try reader.connection.integer("SELECT 1 FROM sqlite_master LIMIT 1")
        if let state = reader.pinned, state.pageCount > 0, state.index != index {
            // SQLite has dropped its cache for the new state, so it asks for every page that the query needs.
            let read = try reader.pagesRead { () throws(StorageError) in
                value = try query(reader.connection)
            }
            pages.watch.watch(read.filter { $0 != 1 })
            index = state.index
        }
        try reader.connection.statement("COMMIT").run()
    }
}
