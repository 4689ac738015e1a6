// ScenarioUnit.swift: the units and maximum values of numbers in scenario files.
// Belongs here: suffixes and bounds. Never here: the unit of each keyword (ScenarioParser.swift).

package enum ScenarioUnit {
    /// Microseconds.
    case time
    /// Millionths.
    case percentage
    /// Bytes.
    case size
    /// A plain number.
    case count

    /// The accepted suffixes and their multipliers, longest first.
    var suffixes: [(text: String, factor: Double)] {
        switch self {
        case .time: [("us", 1), ("ms", 1000), ("s", 1_000_000), ("m", 60_000_000)]
        case .percentage: [("%", 10_000)]
        case .size: [("k", 1024), ("M", 1_048_576)]
        case .count: []
        }
    }

    var maximum: UInt64 {
        switch self {
        case .time: .seconds(86_400)
        case .percentage: 1_000_000
        case .size: 1 << 30
        case .count: 100_000
        }
    }

    /// The description of valid values, for error messages.
    var advice: String {
        switch self {
        case .time: "a time such as 100us, 5ms, 2s or 3m, a day at most"
        case .percentage: "a percentage such as 0.5%, 100% at most"
        case .size: "a size such as 1500, 64k or 1M, 1024M at most"
        case .count: "a number up to 100000"
        }
    }

    /// Parses a number; returns nil if it is out of range, or its suffix is wrong or missing.
    package func value(of text: Substring) -> UInt64? {
        for (suffix, factor) in suffixes where text.hasSuffix(suffix) {
            guard let value = Double(text.dropLast(suffix.utf8.count)) else { continue }
            let result = value * factor
            return result >= 0 && result <= Double(maximum) ? UInt64(result) : nil
        }
        guard let value = UInt64(text) else { return nil }
        switch self {
        // Zero needs no suffix.
        case .time, .percentage: return value == 0 ? 0 : nil
        case .size, .count: return value <= maximum ? value : nil
        }
    }
}
