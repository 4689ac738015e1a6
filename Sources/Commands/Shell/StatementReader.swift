// StatementReader.swift: splits interactive or scripted input into statements.
// Belongs here: where a statement ends. Never here: running it (ShellSession.swift), editing (LineEditor.swift).

internal import Query

/// Collects lines until they form complete statements.
struct StatementReader {
    /// The lines of an unfinished statement.
    private var pending = ""

    /// The keywords that can begin a statement.
    private static let keywords = ["select", "with", "values", "explain", "pragma"]
    /// Commands that are recognized without a dot.
    private static let words = ["help", "exit", "quit"]

    var isContinued: Bool { !pending.isEmpty }

    /// Adds a line and returns the completed statements; SQL ends at a semicolon or an empty line, a command at once.
    mutating func add(_ line: String) -> [String] {
        let text = line.trimmed
        let isCommand = text.hasPrefix(".") || Self.words.contains(text.lowercased())
        if pending.isEmpty, isCommand || text.hasPrefix("--") {
            return isCommand ? Self.statements(in: line) : []
        }
        pending += line + "\n"
        return Query.isComplete(pending) || text.isEmpty && Query.endsAtStatementBoundary(pending)
            ? finish() : []
    }

    /// Like `add(_:)`, but a line that starts a new statement also ends the pending one, even without a semicolon.
    mutating func add(scripted line: String) -> [String] {
        let first = line.trimmed.prefix { $0.isLetter }.lowercased()
        let begins = line.trimmed.hasPrefix(".") || (Self.keywords + Self.words).contains(first)
        return (begins && !needsQuery ? finish() : []) + add(line)
    }

    /// Whether the pending statement is incomplete, so that a following SELECT continues it.
    private var needsQuery: Bool {
        let tokens = pending.lowercased().split { !$0.isLetter && !"()".contains($0) }
        let depth = pending.count { $0 == "(" } - pending.count { $0 == ")" }
        let isAfterWith =
            tokens.first == "with" && pending.trimmed.hasSuffix(")") && !isSelectOutsideParentheses
        return !Query.endsAtStatementBoundary(pending) || depth > 0 || isAfterWith
            || ["union", "all", "except", "intersect", "explain", "plan"].contains(tokens.last)
    }

    private var isSelectOutsideParentheses: Bool {
        var depth = 0
        return pending.filter { character in
            depth += character == "(" ? 1 : character == ")" ? -1 : 0
            return depth == 0
        }.lowercased().contains("select")
    }

    /// Returns the pending text as complete statements, and clears it.
    mutating func finish() -> [String] {
        defer { pending = "" }
        return Self.statements(in: pending)
    }

    /// Splits text at semicolons outside of strings, quoted names and comments, and trims each statement.
    static func statements(in text: String) -> [String] {
        var statements: [String] = []
        var open: String?
        for fragment in text.split(separator: ";", omittingEmptySubsequences: false) {
            let statement = (open.map { $0 + ";" } ?? "") + fragment
            open = Query.endsAtStatementBoundary(statement) ? nil : statement
            if open == nil { statements.append(statement) }
        }
        return (statements + [open ?? ""]).map { String($0.trimmed) }.filter { !$0.isEmpty }
    }
}
