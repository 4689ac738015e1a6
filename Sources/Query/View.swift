// View.swift: a table that queries may read, defined over the stored tables.
// Belongs here: the parts of a view and the SELECT that reads it. Never here: the list of views (Views.swift), the
// virtual table interface (ViewModule.swift).
// Keys are stored as blobs and revisions are packed, so a plain SQL view would not use the indexes for typical queries.

internal import Storage

/// A table that SQL may read.
struct View: Sendable {
    /// How a condition on a column is translated so that it uses an index of the stored tables.
    enum IndexLookup: Sendable {
        /// Compares the key as a blob.
        case key
        /// Compares a revision, using the named column of packed revisions.
        case revision(String)
        /// Tests the given integer expression for equality.
        case number(String)
    }

    struct Column: Sendable {
        let name: String
        let type: String
        /// The SQL expression that computes the column from the stored tables.
        let expression: String
        let lookup: IndexLookup?
        /// A table that older releases do not create; without it the column is NULL.
        let neededTable: String?

        init(
            _ name: String, type: String, expression: String, by lookup: IndexLookup? = nil,
            needs neededTable: String? = nil
        ) {
            self.neededTable = neededTable
            self.name = name
            self.type = type
            self.expression = expression
            self.lookup = lookup
        }
    }

    /// A WHERE constraint that SQLite pushes down to a view.
    struct Condition {
        let column: Int
        let comparison: String
    }

    let name: String
    let summary: String
    /// The FROM clause, with the aliases that the column expressions use.
    let source: String
    /// A WHERE condition that applies to every row.
    var filter = "1"
    /// An expression that is unique per row.
    let rowID: String
    /// The ORDER BY expression that sorts rows by the first column.
    let order: String
    /// Whether rows are changes; the history has no key index, so a key's changes are found through `prev` links.
    var isHistory = false
    let columns: [Column]

    /// Builds the SELECT for the rows that satisfy `conditions`, whose operands become its parameters.
    ///
    /// - Parameter columnMask: one bit per requested column; the other columns are NULL and are not computed.
    func statement(_ columnMask: UInt64, where conditions: [Condition], _ direction: String?)
        -> String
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
                // The bounds are inclusive and may match extra rows; SQLite rechecks the condition.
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

    /// The number of packed revisions per main revision.
    private static let unit = PackedRevision(main: 1).rawValue

    /// A SQL condition that selects all changes of the keys that satisfy every condition in `keys`.
    private static func changes(of keys: [String]) -> String {
        """
        l.rev IN (WITH RECURSIVE chain(rev) AS (\
        SELECT c.rev FROM cur c WHERE \(keys.joined(separator: " AND ")) \
        UNION ALL SELECT o.prev FROM chain JOIN log o ON o.rev = chain.rev WHERE o.prev <> 0) \
        SELECT rev FROM chain)
        """
    }
}
