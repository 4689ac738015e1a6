// ByteSize.swift: sizes in the notation of Martlet's own flags: "4096", "512Mi", "1.5GB".
// Belongs here: parsing text to a number of bytes. Never here: the range that a flag allows (FlagTable*.swift).

package enum ByteSize {
    private static let units: [String: Double] = [
        "b": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12,
        "ki": 0x1p10, "mi": 0x1p20, "gi": 0x1p30, "ti": 0x1p40,
    ]

    /// Parses a non-negative size, rounded to whole bytes; nil if the text is invalid or the size overflows.
    package static func parse(_ text: String) -> Int64? {
        if let bytes = GoInteger.parse(text, as: Int64.self) { return bytes < 0 ? nil : bytes }
        let digits = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
        var unit = text.dropFirst(digits.count).drop { $0 == " " }.lowercased()
        if unit.count > 1, unit.hasSuffix("b") { unit.removeLast() }
        guard let amount = Double(digits), let scale = units[unit] else { return nil }
        // A fraction of a byte must not become 0, which turns most limits off.
        return amount > 0 && amount * scale < 1 ? nil : Int64(exactly: (amount * scale).rounded())
    }
}
