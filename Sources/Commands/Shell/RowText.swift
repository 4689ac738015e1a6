// RowText.swift: formats SQL rows, escaping stored data so that terminals and spreadsheets never interpret it.
// Belongs here: tables, JSON, CSV. Never here: which characters can't be shown (Query/ReadableText.swift).
// Source: go-dqlite's shell, observed, for the table; RFC 8259 and RFC 4180 for the others.

internal import Etcd
internal import Formatting
internal import Offline
internal import Query

enum RowFormat: String {
    case table, json, csv
}

/// Formats and buffers rows for standard output.
struct RowText {
    /// A table is printed in blocks of this many rows, each with its own column widths.
    private static let tableRowsMax = 10_000

    private let format: RowFormat
    /// The terminal width to fit a table to; nil to separate columns with tabs, as dqlite's shell does.
    private let width: Int?
    /// Whether a table leaves out a column X_bytes that repeats the column X.
    private let hidesBytes: Bool
    private var columns: [String] = []
    /// The indices of the columns that a table shows.
    private var shown: [Int] = []
    private var isFirst = true
    private var cells: [[String]] = []
    private var text: [UInt8] = []

    init(_ format: RowFormat, width: Int? = nil, hidesBytes: Bool = false) {
        self.format = format
        self.width = width
        self.hidesBytes = hidesBytes
    }

    mutating func add(_ part: QueryPart) {
        if !part.columns.isEmpty { begin(part.columns) }
        guard !columns.isEmpty else { return }
        for start in stride(from: 0, through: part.values.count - columns.count, by: columns.count)
        {
            add(part.values[start..<(start + columns.count)])
        }
    }

    private mutating func begin(_ names: [String]) {
        columns = names
        let values = names.map { QueryValue.text(Bytes($0)) }
        switch format {
        case .table:
            shown = names.indices.filter { column in
                !hidesBytes || !names.contains { "\($0)_bytes" == names[column] }
            }
            cells = [row(values[...])]
        case .csv: addLine(values.map(Self.csv).joined(separator: ","))
        case .json: text += Array("[".utf8)
        }
    }

    private mutating func add(_ values: ArraySlice<QueryValue>) {
        switch format {
        case .table:
            cells.append(row(values))
            if cells.count > Self.tableRowsMax { addTable() }
        case .csv: addLine(values.map(Self.csv).joined(separator: ","))
        case .json:
            let fields = zip(columns, values).map {
                "\(Self.json(.text(Bytes($0)))): \(Self.json($1))"
            }
            text += Array("\(isFirst ? "" : ",")\n\t{\(fields.joined(separator: ", "))}".utf8)
        }
        isFirst = false
    }

    private func row(_ values: ArraySlice<QueryValue>) -> [String] {
        shown.map { values[values.startIndex + $0] }.map { value in
            switch value {
            case .null where width != nil: "NULL"
            case .blob(let bytes) where width != nil: Self.readable(bytes, keepsLines: false)
            default: Self.cell(value)
            }
        }
    }

    /// Writes the buffered text; returns false if standard output is closed.
    mutating func flush(isLast: Bool) -> Bool {
        if isLast, format == .table { addTable() }
        if isLast, format == .json { addLine(isFirst ? "]" : "\n]") }
        defer { text.removeAll(keepingCapacity: true) }
        return Console.write(text)
    }

    private mutating func addLine(_ line: String) {
        text += Array(line.utf8)
        // RFC 4180 requires CRLF, but CSV readers accept a bare line feed.
        text.append(UInt8(ascii: "\n"))
    }

    /// Formats the buffered rows as aligned columns, padded with tabs if `width` is nil.
    private mutating func addTable() {
        defer { cells = [] }
        if let width {
            // A single column is never truncated, so that selecting it alone shows a long value in full.
            for line in TextTable.lines(cells, widthMax: shown.count > 1 ? width : .max) {
                addLine(line)
            }
            return
        }
        let tabWidth = 8
        let ends = shown.indices.map { column in
            cells.reduce(0) { max($0, $1[column].unicodeScalars.count) } / tabWidth + 1
        }
        for row in cells {
            addLine(
                zip(row, ends).map { cell, end in
                    cell
                        + String(repeating: "\t", count: end - cell.unicodeScalars.count / tabWidth)
                }.joined())
        }
    }

    private static func cell(_ value: QueryValue) -> String {
        switch value {
        case .null: "<nil>"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let bytes): readable(bytes, keepsLines: false)
        case .blob(let bytes): "[" + bytes.array.map { "\($0)" }.joined(separator: " ") + "]"
        }
    }

    private static func json(_ value: QueryValue) -> String {
        switch value {
        case .null: "null"
        // JSON has no literal for infinity.
        case .real(let number) where !number.isFinite: "\"\(number)\""
        case .integer, .real: cell(value)
        case .text(let bytes): JSONText.quoted(readable(bytes, keepsLines: true))
        case .blob(let bytes): "\"\(Base64.text(bytes.array))\""
        }
    }

    /// Quotes text, and prefixes an apostrophe to any cell that a spreadsheet would evaluate as a formula.
    private static func csv(_ value: QueryValue) -> String {
        switch value {
        case .null: return ""
        case .real(let number) where number == -.infinity: return csvText(cell(value))
        case .integer, .real: return cell(value)
        case .blob(let bytes):
            // Base64 can begin with a plus sign.
            let text = Base64.text(bytes.array)
            return isFormula(text) ? csvText(text) : text
        case .text(let bytes): return csvText(readable(bytes, keepsLines: true))
        }
    }

    private static func csvText(_ text: String) -> String {
        // Split by scalars: a quote plus a combining accent is a different Character, but still ends a CSV field.
        let quoted = text.unicodeScalars.split(separator: "\"", omittingEmptySubsequences: false)
            .map { String($0) }.joined(separator: "\"\"")
        return "\"" + (isFormula(text) ? "'" : "") + quoted + "\""
    }

    /// Spreadsheets may skip leading spaces, and some accept the full-width forms of the signs.
    private static func isFormula(_ text: String) -> Bool {
        guard let first = text.unicodeScalars.first(where: { $0 != " " }) else { return false }
        return "=+-@\t\r\n\u{ff1d}\u{ff0b}\u{ff0d}\u{ff20}".unicodeScalars.contains(first)
    }

    /// The text on one line, with nothing in it that controls a terminal.
    static func line(_ text: String) -> String { ReadableText.line(text) }

    static func readable(_ bytes: Bytes, keepsLines: Bool) -> String {
        String(
            decoding: bytes.withUnsafeBytes { ReadableText.of($0, keepsLines: keepsLines) },
            as: UTF8.self)
    }
}
