// GoDuration.swift: durations in the notation of etcd's flags: "100ms", "1h30m", "0".
// Belongs here: parsing text to a Duration. Never here: the range that a flag allows (FlagTable*.swift).
// Source: the documentation of Go's time.ParseDuration.

package enum GoDuration {
    private static let nanosecondsPerUnit: [(name: String, nanoseconds: Double)] = [
        ("ns", 1), ("us", 1e3), ("µs", 1e3), ("μs", 1e3), ("ms", 1e6),
        ("s", 1e9), ("m", 60e9), ("h", 3600e9), ("d", 86_400e9),
    ]

    /// Parses a non-negative duration; nil if the text is invalid or exceeds Int64 nanoseconds (292 years).
    ///
    /// - Parameter allowsDays: whether "d" means 24 hours, as in Martlet's own flags; Go has no such unit.
    package static func parse(_ text: String, allowsDays: Bool = false) -> Duration? {
        guard text != "0" else { return .zero }
        guard !text.isEmpty, allowsDays || !text.contains("d") else { return nil }
        var rest = Substring(text)
        var total = 0.0
        while !rest.isEmpty {
            let digits = rest.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
            guard let amount = number(digits) else { return nil }
            rest = rest.dropFirst(digits.count)
            let unit = rest.prefix { !($0.isASCII && ($0.isNumber || $0 == ".")) }
            guard let scale = nanosecondsPerUnit.first(where: { $0.name == unit }) else {
                return nil
            }
            rest = rest.dropFirst(unit.count)
            total += amount * scale.nanoseconds
        }
        guard let nanoseconds = Int64(exactly: total.rounded()) else { return nil }
        return .nanoseconds(nanoseconds)
    }

    /// Parses the value of a flag that counts `unit`: a plain number, or a duration that is a whole multiple of it.
    package static func count(of unit: Duration, in text: String) -> Int64? {
        if let count = GoInteger.parse(text, as: Int64.self) { return count }
        guard let nanoseconds = parse(text, allowsDays: true)?.nanosecondsClamped,
            nanoseconds.isMultiple(of: unit.nanosecondsClamped)
        else { return nil }
        return nanoseconds / unit.nanosecondsClamped
    }

    /// "5", "1.5", ".5" and "5." are numbers, "." and "1.2.3" are not.
    private static func number(_ digits: Substring) -> Double? {
        guard digits.contains(where: \.isNumber) else { return nil }
        guard digits.filter({ $0 == "." }).count <= 1 else { return nil }
        return Double(digits.hasSuffix(".") ? "\(digits)0" : "0\(digits)")
    }
}

extension Duration {
    /// Whole nanoseconds, clamped to the range of Int64.
    package var nanosecondsClamped: Int64 {
        let (seconds, attoseconds) = components
        let (scaled, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        guard !overflow else { return seconds < 0 ? .min : .max }
        let (sum, overflowed) = scaled.addingReportingOverflow(attoseconds / 1_000_000_000)
        return overflowed ? (seconds < 0 ? .min : .max) : sum
    }

    var millisecondsClamped: Int64 { nanosecondsClamped / 1_000_000 }
}
