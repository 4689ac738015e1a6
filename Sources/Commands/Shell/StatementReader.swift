// StatementReader.swift: turns the lines of a person or a script into statements.
// Belongs here: where a statement ends. Never here: running it (ShellSession.swift), editing (LineEditor.swift).

internal import Query

/// Collects lines until they are whole statements.
struct StatementReader {
    /// Lines of a statement that has not ended.
    private var pending = ""

    /// The words with which a statement or command begins.
    private static let keywords = ["select", "with", "values", "explain", "pragma"]
    /// Commands that are recognized without a dot.
    private static let words = ["help", "exit", "quit"]

    var isContinued: Bool { !pending.isEmpty }

    /// Takes a line; a statement ends at a semicolon or an empty line, and a command with its line.
    mutating func add(_ line: String) -> [String] {
        let text = line.trimmed
        let isCommand = text.hasPrefix(".") || Self.words.contains(text.lowercased())
        if pending.isEmpty, isCommand || text.hasPrefix("--") {
            return isCommand ? Self.statements(in: line) : []
        }
        pending += line + "\n"
        return Query.isComplete(pending) || text.isEmpty && Query.endsAtStatementBoundary(pending) ? finish() : []
    }

    /// The same for a script, where each line may be a statement without a semicolon.
    mutating func add(scripted line: String) -> [String] {
        let first = line.trimmed.prefix { $0.isLetter }.lowercased()
        let begins = line.trimmed.hasPrefix(".") || (Self.keywords + Self.words).contains(first)
        return (begins && !needsQuery ? finish() : []) + add(line)
    }

    /// Whether the pending lines cannot end here, so that a SELECT has to be part of them.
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

    /// What is pending, as if it had ended.
    mutating func finish() -> [String] {
        defer { pending = "" }
        return Self.statements(in: pending)
    }

    /// What stands between semicolons that are no part of a text, a name or a comment; blanks around it go.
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
