// LatencyTrace.swift: recorded latencies and losses of a link, from a CSV file.
// Belongs here: the samples and their replay. Never here: columns (TraceColumns.swift), CSV (Spreadsheet.swift).
// Source: Documentation/internals/Lab.md, "Recorded traces".

internal import BinarySearch

/// A recording that repeats; each sample holds until the next.
struct LatencyTrace: Sendable, Equatable {
    /// Microseconds since the first sample, ascending.
    private(set) var times: [Int] = []
    /// One-way latencies in microseconds; nil where messages were lost.
    private(set) var latencies: [Int?] = []
    /// The period with which the trace repeats, in microseconds.
    private(set) var length = 0
    /// The median of `latencies`, without the losses.
    private(set) var median = 0
    private let columnNames: String

    /// The one-way latency at a time; nil if messages are lost then.
    func latency(at time: Int) -> Int? {
        let time = time % length
        return latencies[(1..<times.count).partitionPoint { times[$0] <= time } - 1]
    }

    /// A description of the parsed trace, which lets the user spot a misread unit.
    var summary: String {
        let known = latencies.compactMap { $0 }.sorted()
        func text(_ value: Int) -> String { Decimal.text(thousandths: value) }
        return
            "columns \(columnNames), "
            + "\(times.count) samples over \(text(length / 1000)) s, \(times.count - known.count) lost, "
            + "one-way latency: median \(text(median)) ms, maximum \(text(known[known.count - 1])) ms"
    }

    /// Parses the text of a CSV file; errors include the line number.
    init(_ text: String, file: String) throws(LabError) {
        guard let columns = TraceColumns(in: text) else {
            throw LabError(
                "\(file): no header line has exactly one column called time and one called rtt or latency, "
                    + "as in \"time_s,rtt_ms\"")
        }
        columnNames = columns.description
        var samples = try columns.samples(in: text, file: file)
        samples.sort { $0.time < $1.time }
        guard let first = samples.first?.time, let last = samples.last?.time, last - first >= 1,
            samples.contains(where: { $0.latency != nil })
        else {
            throw LabError("\(file): a trace needs rows at two different times, and one latency")
        }
        guard last - first < 366 * 86_400e6 else {
            throw LabError(
                "\(file): the trace spans more than a year; name the unit of time, as in time_ms")
        }
        times = samples.map { Int(($0.time - first).rounded()) }
        latencies = samples.map(\.latency)
        let known = latencies.compactMap { $0 }.sorted()
        median = known[known.count / 2]
        let span = times[times.count - 1]
        // The last sample has no successor, so it holds for the mean interval between distinct times.
        length = span + max(1, span / zip(times, times.dropFirst()).count { $0 != $1 })
        spreadEqualTimes()
    }

    /// Spreads rows with equal times (as from a clock with 1 s resolution) evenly up to the next distinct time.
    private mutating func spreadEqualTimes() {
        var start = 0
        while start < times.count {
            let time = times[start]
            let end = times[start...].firstIndex { $0 != time } ?? times.count
            let step = ((end < times.count ? times[end] : length) - time) / (end - start)
            for index in start..<end { times[index] = time + (index - start) * step }
            start = end
        }
    }
}
