// PinnedPages.swift: the member's side of a query's pages: one committed state, pinned in the page store.
// Belongs here: pinning and copying pages. Never here: handling client input.
// Source: sqlite.org/c3ref/c_fcntl_begin_atomic_write.html, SQLITE_FCNTL_FILE_POINTER.

internal import CSQLite
internal import Storage

/// A committed state that stays readable as long as this object lives; one thread at a time may read.
final class PinnedPages: PageSource {
    private let reader: StoreReader
    /// The reader's open database file, which serves the pinned state from the member's page cache.
    private let file: UnsafeMutablePointer<sqlite3_file>
    let pageCount: UInt32
    private let pinnedBytesMax: Int

    init(_ store: PageStore) throws(QueryFailure) {
        pinnedBytesMax = store.pinnedBytesMax
        var opened: StoreReader?
        do throws(StorageError) {
            opened = try store.openReader()
            // A transaction pins its state when it reads its first row.
            try opened?.connection.execute("BEGIN; SELECT 1 FROM meta LIMIT 1")
        } catch {
            throw .store(opened?.takeFailure() ?? error)
        }
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(opened?.connection.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        guard let opened, let state = opened.pinned, let file else {
            preconditionFailure("a transaction that reads has no state")
        }
        opened.suspend()
        reader = opened
        self.file = file
        pageCount = state.pageCount
    }

    /// Whether the pin keeps more page versions in memory than allowed; callable from any thread.
    var isTooOld: Bool { reader.isTooOld(overlayBytesMax: pinnedBytesMax) }

    func read(from first: UInt32, count: Int) throws(QueryFailure) -> [UInt8] {
        let size = PageLimits.pageBytes
        reader.resume()
        defer { reader.suspend() }
        let bytes = [UInt8](unsafeUninitializedCapacity: count * size) { buffer, filled in
            while filled < count * size, let start = buffer.baseAddress {
                let offset = Int64(first - 1) * Int64(size) + Int64(filled)
                let code = file.pointee.pMethods.pointee.xRead(
                    file, start + filled, Int32(size), offset)
                guard code == SQLITE_OK else { return }
                filled += size
            }
        }
        // A corrupt page that was only read ahead must not fail the query.
        let error = reader.takeFailure()
        guard bytes.isEmpty else { return bytes }
        throw .store(error ?? .sqlite(code: SQLITE_IOERR, message: "reading page \(first)"))
    }
}
