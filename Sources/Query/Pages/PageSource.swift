// PageSource.swift: where the pages of a query come from.
// Belongs here: the interface. Never here: its implementations (PinnedPages.swift, WorkerMain.swift).

/// The pages of one committed state, numbered from 1.
protocol PageSource: AnyObject {
    var pageCount: UInt32 { get }

    /// Reads page `first` and up to `count - 1` of the following ones, all of which must exist.
    ///
    /// - Throws: only if `first` cannot be read.
    func read(from first: UInt32, count: Int) throws(QueryFailure) -> [UInt8]
}
