// RowText.swift: rows of SQL as text: what is stored stays text in each form.
// Belongs here: tables, JSON, CSV. Never here: which characters can't be shown (Query/ReadableText.swift).
// Source: go-dqlite's shell, observed, for the table; RFC 8259 and RFC 4180 for the others.

internal import Etcd
internal import Formatting
internal import Offline
internal import Query

enum RowFormat: String {
    case tabular, json, csv
}

/// Rows on their way to standard output.
struct RowText {
    /// A table waits for so many rows, and its columns are as wide as these need.
    private static let tableRowsMax = 10_000

    private let format: RowFormat
    /// The width of the terminal for which a table is aligned; nil for tabs, as dqlite's shell has them.
    private let width: Int?
    /// Whether a table leaves out a column X_bytes that repeats the column X.
    private let hidesBytes: Bool
    private var columns: [String] = []
    /// The columns that a table shows.
    private var shown: [Int] = []
    private var isFirst = true
    private var cells: [[String]] = []
    private var text: [UInt8] = []

    init(_ format: RowFormat, width: Int? = nil, hidesBytes: Bool = false) {
        (self.format, self.width, self.hidesBytes) = (format, width, hidesBytes)
    }

    /// Adds a part of an answer.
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
        case .tabular:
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
        case .tabular:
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

    /// Writes what is ready; false once nobody takes it any more.
    mutating func flush(isLast: Bool) -> Bool {
        if isLast, format == .tabular { addTable() }
        if isLast, format == .json { addLine(isFirst ? "]" : "\n]") }
        defer { text.removeAll(keepingCapacity: true) }
        return Console.write(text)
    }

    private mutating func addLine(_ line: String) {
        text += Array(line.utf8)
        // RFC 4180 wants a return as well; every program that reads CSV does without.
        text.append(UInt8(ascii: "\n"))
    }

    /// Columns with tabs between: each as wide as its widest cell, and a place more.
    private mutating func addTable() {
        defer { cells = [] }
        if let width {
            // One column alone is never shortened: that is how a long value is read.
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
        // JSON has no word for what is larger than any number.
        case .real(let number) where !number.isFinite: "\"\(number)\""
        case .integer, .real: cell(value)
        case .text(let bytes): JSONText.quoted(readable(bytes, keepsLines: true))
        case .blob(let bytes): "\"\(base64(bytes))\""
        }
    }

    /// Texts are quoted; a cell that a spreadsheet would evaluate gets an apostrophe, which marks it as text.
    private static func csv(_ value: QueryValue) -> String {
        switch value {
        case .null: return ""
        case .real(let number) where number == -.infinity: return csvText(cell(value))
        case .integer, .real: return cell(value)
        case .blob(let bytes):
            // Base64 can begin with a plus sign.
            let text = base64(bytes)
            return isFormula(text) ? csvText(text) : text
        case .text(let bytes): return csvText(readable(bytes, keepsLines: true))
        }
    }

    private static func csvText(_ text: String) -> String {
        // By scalars: a quote with an accent behind it is another character, but ends the text as well.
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

    private static func base64(_ bytes: Bytes) -> String {
        var text: [UInt8] = []
        bytes.withUnsafeBytes { Base64.encode($0, into: &text) }
        return String(decoding: text, as: UTF8.self)
    }
}
