// ReadBudget.swift: limits how much a reader does before it yields to other work.
// Belongs here: checking a budget. Never here: choosing its size (Member, Services).

/// The amount that a reader may read before it pauses.
public struct ReadBudget: Sendable {
    static let unbounded = ReadBudget()

    fileprivate let work: Int
    fileprivate let pageLoads: Int

    private init() {
        work = .max
        pageLoads = .max
    }

    /// Creates a budget that counts what `reader` reads from now on.
    ///
    /// - Parameters:
    ///   - work: The allowed cost, in the units of `KeyReader.work`.
    ///   - pageLoads: The allowed number of page reads from the database file.
    public init(of reader: KeyReader, work: Int, pageLoads: Int) {
        self.work = reader.work + work
        self.pageLoads = reader.connection.pageLoads + pageLoads
    }
}

extension KeyReader {
    /// Whether this reader has exceeded the budget.
    @inline(__always)
    public func isPast(_ budget: ReadBudget) -> Bool {
        work > budget.work || connection.pageLoads > budget.pageLoads
    }
}
