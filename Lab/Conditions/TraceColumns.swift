// TraceColumns.swift: finds the columns of a latency trace, and reads their cells.
// Belongs here: column names and units. Never here: clock times (Timestamp.swift), the replay (LatencyTrace.swift).

/// The header of a trace.
struct TraceColumns {
    private struct Column {
        let index: Int
        /// Microseconds per unit; nil if the header names no unit.
        let unit: Double?
    }

    private let delimiter: Character
    private let header: Spreadsheet.Row
    private let time: Column
    private let latency: Column
    private let isRoundTrip: Bool

    private static let units: [String: Double] = [
        "ns": 0.001, "us": 1, "µs": 1, "μs": 1, "usec": 1, "microseconds": 1, "ms": 1e3,
        "msec": 1e3,
        "millis": 1e3, "milliseconds": 1e3, "s": 1e6, "sec": 1e6, "secs": 1e6, "seconds": 1e6,
        "minutes": 60e6,
    ]
    private static let timeNames = [
        "time", "timestamp", "t", "ts", "elapsed", "elapsed time", "datetime", "date time",
    ]
    private static let roundTripNames = [
        "rtt", "ping", "ping time", "round trip", "round trip time",
    ]
    private static let oneWayNames = ["latency", "delay", "one way latency", "one way delay"]
    /// Words that are ignored in a column name.
    private static let fillers = ["in", "avg", "average", "mean", "utc", "unix", "epoch"]
    private static let lostWords = [
        "", "-", "–", "—", "*", "lost", "loss", "timeout", "timed out", "nan", "na", "n/a", "#n/a",
        "null", "none", "inf",
    ]
    private static let headerLinesMax = 100

    /// Finds the first line that names both columns; nil if there is none.
    init?(in text: String) {
        for delimiter in Spreadsheet.delimiters {
            var found: Self?
            Spreadsheet.read(text, delimiter: delimiter) { row in
                found = Self(row, delimiter: delimiter)
                return found == nil && row.line < Self.headerLinesMax
            }
            guard let found else { continue }
            self = found
            return
        }
        return nil
    }

    private init?(_ row: Spreadsheet.Row, delimiter: Character) {
        let words = row.cells.map(Self.words)
        let names = words.map { words in
            words.filter { Self.units[$0] == nil && !Self.fillers.contains($0) }.joined(
                separator: " ")
        }
        // Require exactly one matching column, because a guess between two could be wrong.
        func find(_ known: [String]) -> Column? {
            let indexes = names.indices.filter { known.contains(names[$0]) }
            guard let index = indexes.first, indexes.count == 1 else { return nil }
            return Column(index: index, unit: words[index].compactMap { Self.units[$0] }.last)
        }
        guard let latency = find(Self.roundTripNames + Self.oneWayNames),
            let time = find(Self.timeNames)
        else { return nil }
        self.delimiter = delimiter
        header = row
        self.time = time
        self.latency = latency
        isRoundTrip = Self.roundTripNames.contains(names[latency.index])
    }

    /// The names of the two columns, as the file has them.
    var description: String { "\"\(header[time.index])\" and \"\(header[latency.index])\"" }

    /// The lowercase words of a name such as `RTT (ms)`, `rtt_ms` or `rttMs`.
    private static func words(of name: String) -> [String] {
        var spaced = ""
        for character in name {
            if character.isUppercase, spaced.last?.isLowercase == true { spaced.append(" ") }
            // The micro sign of a Windows code page is invalid UTF-8 and decodes as U+FFFD.
            spaced.append(character == "\u{FFFD}" ? "u" : character)
        }
        return spaced.lowercased().split { !$0.isLetter }.map(String.init)
    }

    /// The rows below the header: times in microseconds, and one-way latencies.
    func samples(in text: String, file: String) throws(LabError) -> [(time: Double, latency: Int?)]
    {
        var rows: [Spreadsheet.Row] = []
        Spreadsheet.read(text, delimiter: delimiter) { row in
            if row.line > header.line, !row.isComment, row.cells != header.cells {
                rows.append(row)
            }
            return true
        }
        let mark = try decimalMark(of: rows, file: file)
        var samples: [(time: Double, latency: Int?)] = []
        for row in rows {
            do throws(LabError) {
                samples.append(try sample(row, mark, after: samples.last?.time))
            } catch {
                throw LabError("\(file):\(row.line): \(error)")
            }
        }
        // Spreadsheets store dates as day numbers (above 30,000 since 1982). Read as seconds, they would put the rows
        // less than 1 ms apart, so reject such a trace.
        if time.unit == nil, let first = samples.first?.time, let last = samples.last?.time,
            first > 30_000e6, first != last, abs(last - first) < 1000 * Double(samples.count - 1)
        {
            throw LabError(
                "\(file): the times look like a spreadsheet's day numbers; save them as text, or name "
                    + "their unit in the header, as in time_s")
        }
        return samples
    }

    private func decimalMark(of rows: [Spreadsheet.Row], file: String) throws(LabError) -> Character
    {
        var ambiguous: (line: Int, cell: String)?
        for row in rows {
            for cell in [row[latency.index], row[time.index]] where !cell.contains(":") {
                if let mark = Spreadsheet.decimalMark(shownBy: Self.split(cell).number) {
                    return mark
                }
                if ambiguous == nil, cell.contains(",") { ambiguous = (row.line, cell) }
            }
        }
        guard let ambiguous else { return "." }
        guard delimiter != ";" else { return "," }
        throw LabError(
            "\(file):\(ambiguous.line): the comma in \"\(ambiguous.cell)\" may be a decimal mark or group "
                + "thousands; use a decimal point and no grouping")
    }

    private func sample(
        _ row: Spreadsheet.Row, _ mark: Character, after previous: Double?
    ) throws(LabError) -> (time: Double, latency: Int?) {
        guard row.cells.dropFirst(header.cells.count).allSatisfy(\.isEmpty) else {
            throw LabError("the row has more cells than the header; put decimal commas in quotes")
        }
        guard row.cells.count > max(time.index, latency.index) else {
            throw LabError("the row \"\(row.cells.joined(separator: " "))\" has too few cells")
        }
        let timeCell = row[time.index]
        let latencyCell = row[latency.index]
        guard
            let moment = timeCell.contains(":")
                ? Timestamp.microseconds(of: timeCell, after: previous)
                : Self.microseconds(of: timeCell, unit: time.unit ?? 1e6, mark)
        else {
            throw LabError(
                "\"\(timeCell)\" is not a time such as 12.5, 14:03:07 or 2026-01-31T14:03:07Z")
        }
        // Unix times in seconds have ten digits, so a value with twelve or more must be in a smaller unit.
        guard time.unit != nil || moment < 1e17 else {
            throw LabError("name the unit of \"\(timeCell)\" in the header, as in time_ms")
        }
        guard !Self.lostWords.contains(latencyCell.lowercased()) else { return (moment, nil) }
        guard let value = Self.microseconds(of: latencyCell, unit: latency.unit ?? 1e3, mark),
            (0...3600e6).contains(value)
        else {
            throw LabError(
                "\"\(latencyCell)\" is not a latency from 0 to an hour; a lost probe is an empty cell"
            )
        }
        return (moment, Int((isRoundTrip ? value / 2 : value).rounded()))
    }

    /// Splits a cell such as `12.5 ms` into its number and unit.
    private static func split(_ cell: String) -> (number: Substring, unit: String) {
        var number = cell[...]
        while number.last?.isLetter == true { number.removeLast() }
        let unit = cell[number.endIndex...].lowercased()
        while number.last?.isWhitespace == true { number.removeLast() }
        return (number, unit)
    }

    private static func microseconds(of cell: String, unit: Double, _ mark: Character) -> Double? {
        let (number, name) = split(cell)
        guard let unit = name.isEmpty ? unit : units[name] else { return nil }
        return Spreadsheet.value(of: number, decimalMark: mark).map { $0 * unit }
    }
}
