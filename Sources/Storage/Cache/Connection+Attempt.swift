// Connection+Attempt.swift: reads that stop at an uncached page instead of waiting for the disk.
// Belongs here: telling such a stop from a failure. Never here: fetching the page, or trying again (ColdRead.swift).
// Source: Docs.docc/Pages.md, "Reads that do not wait".

/// The outcome of `Connection.attempt`.
package enum ReadAttempt<Value> {
    case done(Value)
    /// A statement was aborted at this page. An explicit transaction is still open, on the same state.
    case uncached(page: UInt32)
}

extension StorageError {
    /// Carries a cache miss from the file to the VFS, which does not record it as a failure.
    static let uncached = StorageError.busy(what: "a page that is not cached")
}

extension Connection {
    /// Runs statements on a reader's connection; unless `waits` is set, they stop at the first uncached page.
    @inline(__always)
    package func attempt<Value>(
        waits: Bool = false, _ body: () throws(StorageError) -> Value
    ) throws(StorageError) -> ReadAttempt<Value> {
        slot?.pointee.waitsForDisk = waits
        defer {
            slot?.pointee.waitsForDisk = true
            slot?.pointee.missedPage = 0
        }
        do throws(StorageError) {
            return .done(try body())
        } catch {
            guard let page = missedPage else { throw error }
            return .uncached(page: page)
        }
    }

    /// The page at which a statement of the running attempt has stopped.
    package var missedPage: UInt32? {
        guard let page = slot?.pointee.missedPage, page != 0 else { return nil }
        return page
    }
}
