// ReadBudget.swift: how far a piece of reading goes before others have their turn.
// Belongs here: comparing it with what was read. Never here: how long a piece may be (Member, Services).

/// What one reader may read until it pauses.
public struct ReadBudget: Sendable {
    /// There is none.
    static let unbounded = ReadBudget()

    fileprivate let work: Int
    fileprivate let pageLoads: Int

    private init() {
        work = .max
        pageLoads = .max
    }

    /// A bound for what `reader` reads from now on.
    ///
    /// - Parameters:
    ///   - work: In steps of `KeyReader.work`.
    ///   - pageLoads: Pages that have to be read from the database file.
    public init(of reader: KeyReader, work: Int, pageLoads: Int) {
        self.work = reader.work + work
        self.pageLoads = reader.connection.pageLoads + pageLoads
    }
}

extension KeyReader {
    /// Whether reading has cost more than it may.
    @inline(__always)
    public func isPast(_ budget: ReadBudget) -> Bool {
        work > budget.work || connection.pageLoads > budget.pageLoads
    }
}
