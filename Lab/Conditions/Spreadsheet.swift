// Spreadsheet.swift: the cells and numbers of a CSV file, as spreadsheets and scripts save them.
// Belongs here: delimiters, quotes, decimal marks. Never here: the meaning of columns (TraceColumns.swift).
// Why not a library: the lab depends only on the modules Raft and Formatting, so that it builds in seconds.

/// Splits delimited text.
enum Spreadsheet {
    /// The cells of a line, without the spaces around them.
    struct Row {
        let line: Int
        let cells: [String]

        subscript(column: Int) -> String { column < cells.count ? cells[column] : "" }

        /// Whether the row begins with `#` and its first cell is not a spreadsheet error such as `#DIV/0!` or `#N/A`.
        var isComment: Bool {
            let first = cells[0]
            let isError = first == first.uppercased() && first.dropFirst().first?.isLetter == true
            return first.hasPrefix("#") && !isError
        }
    }

    /// The delimiters, in the order in which they are tried.
    static let delimiters: [Character] = [";", "\t", ",", "|", " "]

    /// Calls `body` with each row that is not empty, until `body` returns false.
    static func read(_ text: String, delimiter: Character, _ body: (Row) -> Bool) {
        var cells = [String]()
        var cell = ""
        var isQuoted = false
        var line = 1
        var firstLine = 1
        func endCell() {
            let trimmed = trim(cell)
            if delimiter != " " || !trimmed.isEmpty { cells.append(trimmed) }
            cell = ""
        }
        func endRow() -> Bool {
            endCell()
            defer {
                cells = []
                firstLine = line
            }
            guard cells.contains(where: { !$0.isEmpty }) else { return true }
            return body(Row(line: firstLine, cells: cells))
        }
        var previous: Character = " "
        for character in text {
            if character.isNewline { line += 1 }
            // A quote in the middle of a cell is text.
            if character == "\"", isQuoted || previous == "\"" || cell.allSatisfy(\.isWhitespace) {
                isQuoted.toggle()
            } else if character.isNewline, !isQuoted {
                guard endRow() else { return }
            } else if character == delimiter, !isQuoted {
                endCell()
            } else {
                cell.append(character)
            }
            previous = character
        }
        _ = endRow()
    }

    private static func trim(_ text: String) -> String {
        var rest = text.drop(while: \.isWhitespace)
        while rest.last?.isWhitespace == true { rest.removeLast() }
        return String(rest)
    }

    /// Infers the decimal mark from a number; nil for `12` and for the ambiguous `1,234`.
    static func decimalMark(shownBy number: Substring) -> Character? {
        let marks = number.filter { $0 == "." || $0 == "," }
        guard let last = marks.last else { return nil }
        if marks.count > 1 { return marks.first != last ? last : last == "." ? "," : "." }
        let parts = number.split(separator: last, omittingEmptySubsequences: false)
        let mayBeGrouped =
            (1...3).contains(parts[0].count) && parts[0].first != "0" && parts[1].count == 3
        return mayBeGrouped ? nil : last
    }

    /// Parses a number that may have thousands separators; nil if it is invalid.
    static func value(of number: Substring, decimalMark: Character) -> Double? {
        let parts = number.split(separator: decimalMark, omittingEmptySubsequences: false)
        let groups = parts[0].split(omittingEmptySubsequences: false) {
            $0.isWhitespace || ".,'’".contains($0)
        }
        guard parts.count <= 2, groups.dropFirst().allSatisfy({ $0.count == 3 }),
            let value = Double(groups.joined() + (parts.count == 2 ? "." + parts[1] : "")),
            value.isFinite
        else { return nil }
        return value
    }
}
