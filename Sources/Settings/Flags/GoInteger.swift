// GoInteger.swift: integers in the notation of etcd's flags: "10000", "10_000", "0x2710".
// Belongs here: parsing text to a number. Never here: the range that a flag allows (FlagTable*.swift).
// Source: the documentation of Go's strconv.ParseInt with base 0, except that a leading zero does not mean octal,
// because users who write one intend a decimal number.

enum GoInteger {
    private static let radixes = ["0x": 16, "0o": 8, "0b": 2]

    /// Parses an integer; nil if the text is invalid or the value overflows.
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
