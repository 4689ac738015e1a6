// View.swift: a table that SQL may read, in terms of the stored ones.
// Belongs here: what a view is made of, and the statement that reads a part of it. Never here: which there are
// (Views.swift), how SQLite asks for it (ViewModule.swift).
// The stored tables have keys as blobs and revisions with a shift: no plain view of SQLite would use their indexes for
// what people type.

internal import Storage

/// A table that SQL may read.
struct View: Sendable {
    /// How a condition on a column becomes one that an index of the stored tables serves.
    enum IndexLookup: Sendable {
        /// On a key, whose bytes count.
        case key
        /// On a revision, by the packed one of this name.
        case revision(String)
        /// On a number of this name, which has to be equal.
        case number(String)
    }

    struct Column: Sendable {
        let name: String
        let type: String
        /// The same of the stored tables.
        let expression: String
        let lookup: IndexLookup?
        /// A table that older releases do not create; without it the column is NULL.
        let neededTable: String?

        init(
            _ name: String, _ type: String, _ expression: String, by lookup: IndexLookup? = nil,
            needs neededTable: String? = nil
        ) {
            self.neededTable = neededTable
            (self.name, self.type, self.expression, self.lookup) = (name, type, expression, lookup)
        }
    }

    /// A condition that SQLite passes to a view.
    struct Condition {
        let column: Int
        let comparison: String
    }

    let name: String
    let summary: String
    /// FROM, with the names that the expressions use.
    let source: String
    /// What every row has to be.
    var filter = "1"
    /// A number that no other row has.
    let rowID: String
    /// The first column has this order, and rows can be had in it.
    let order: String
    /// Whether its rows are changes: those of a key are found along their chain, for the history has no index of keys.
    var isHistory = false
    let columns: [Column]

    /// The statement that reads some columns of the rows for which conditions hold, whose operands are its parameters.
    ///
    /// - Parameter columnMask: a bit for each column; the others are NULL, and cost nothing.
    func statement(_ columnMask: UInt64, where conditions: [Condition], _ direction: String?) -> String
    {
        let expressions = columns.enumerated().map { index, column in
            columnMask >> UInt64(index) & 1 == 0 ? "NULL" : column.expression
        }
        var terms = [filter]
        var keys: [String] = []
        for (index, condition) in conditions.enumerated() {
            let operand = "?\(index + 1)"
            switch columns[condition.column].lookup {
            case .key: keys.append("c.key \(condition.comparison) CAST(\(operand) AS BLOB)")
            case .revision(let name):
                // A few rows more than asked for: SQLite looks at them once more.
                if !condition.comparison.hasPrefix("<") {
                    terms.append("\(name) >= \(operand) * \(Self.unit)")
                }
                if !condition.comparison.hasPrefix(">") {
                    terms.append("\(name) < (\(operand) + 1) * \(Self.unit)")
                }
            case .number(let name): terms.append("\(name) = \(operand)")
            case nil: preconditionFailure("nothing finds \(columns[condition.column].name)")
            }
        }
        if isHistory, !keys.isEmpty { terms.append(Self.changes(of: keys)) } else { terms += keys }
        return "SELECT \(rowID), \(expressions.joined(separator: ", ")) FROM \(source)"
            + " WHERE \(terms.joined(separator: " AND "))"
            + (direction.map { " ORDER BY \(order) \($0)" } ?? "")
    }

    /// Packed revisions that one revision may have.
    private static let unit = PackedRevision(main: 1).rawValue

    /// The condition that a change is one of the keys for which all of `keys` hold.
    private static func changes(of keys: [String]) -> String {
        """
        l.rev IN (WITH RECURSIVE chain(rev) AS (\
        SELECT c.rev FROM cur c WHERE \(keys.joined(separator: " AND ")) \
        UNION ALL SELECT o.prev FROM chain JOIN log o ON o.rev = chain.rev WHERE o.prev <> 0) \
        SELECT rev FROM chain)
        """
    }
}
