// GoInteger.swift: whole numbers in the notation of etcd's flags: "10000", "10_000", "0x2710".
// Belongs here: text to number. Never here: what a flag allows (FlagTable.swift).
// Source: the documentation of Go's strconv.ParseInt with base 0, but for one thing: a zero in front makes no octal
// number, for whoever writes one there means the decimal.

/// Whole numbers as Go writes them.
enum GoInteger {
    private static let radixes = ["0x": 16, "0o": 8, "0b": 2]

    /// Reads a number; nil when the text is none, or does not fit.
    static func parse<Number: FixedWidthInteger>(
        _ text: String, as type: Number.Type = Number.self
    ) -> Number? {
        let sign = text.hasPrefix("-") ? "-" : ""
        var digits = text.dropFirst(text.hasPrefix("-") || text.hasPrefix("+") ? 1 : 0)
        let radix = radixes[digits.prefix(2).lowercased()]
        if radix != nil { digits = digits.dropFirst(2) }
        let groups = digits.split(separator: "_", omittingEmptySubsequences: false)
        guard groups.allSatisfy({ !$0.isEmpty && $0.allSatisfy(\.isHexDigit) }) else { return nil }
        return Number(sign + groups.joined(), radix: radix ?? 10)
    }
}
