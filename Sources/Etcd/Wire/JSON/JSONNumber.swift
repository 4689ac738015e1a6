// JSONNumber.swift: parses a JSON number as an integer.
// Belongs here: the grammar, including fractions and exponents whose result is an integer.
// Source: RFC 8259 section 6; protobuf's JSON mapping: 1.0 and 1e1 are integers, 1.5 is not.

/// A JSON number, split into sign, digits and exponent.
package struct JSONNumber {
    private let isNegative: Bool
    /// The significant digits, without the decimal point and without leading or trailing zeros.
    private let digits: [UInt8]
    /// The power of ten that the digits are multiplied by.
    private let exponent: Int

    /// Returns nil if `text` is not a valid JSON number, or is longer than `JSONLimits.numberBytesMax`.
    package init?(_ text: ArraySlice<UInt8>) {
        guard text.count <= JSONLimits.numberBytesMax else { return nil }
        var rest = text
        isNegative = rest.first == UInt8(ascii: "-")
        if isNegative { rest = rest.dropFirst() }
        let whole = rest.prefix { Self.isDigit($0) }
        rest = rest.dropFirst(whole.count)
        guard let first = whole.first, first != UInt8(ascii: "0") || whole.count == 1 else {
            return nil
        }
        var fraction = rest.prefix(0)
        if rest.first == UInt8(ascii: ".") {
            rest = rest.dropFirst()
            fraction = rest.prefix { Self.isDigit($0) }
            guard !fraction.isEmpty else { return nil }
            rest = rest.dropFirst(fraction.count)
        }
        var power = 0
        if rest.first == UInt8(ascii: "e") || rest.first == UInt8(ascii: "E") {
            rest = rest.dropFirst()
            let isNegativeExponent = rest.first == UInt8(ascii: "-")
            if isNegativeExponent || rest.first == UInt8(ascii: "+") { rest = rest.dropFirst() }
            let exponentDigits = rest.prefix { Self.isDigit($0) }
            guard !exponentDigits.isEmpty else { return nil }
            rest = rest.dropFirst(exponentDigits.count)
            // Clamp to avoid overflow; with an exponent this large, no nonzero value is a 64-bit integer.
            for digit in exponentDigits {
                power = min(power * 10 + Int(digit - UInt8(ascii: "0")), 10_000)
            }
            if isNegativeExponent { power = -power }
        }
        guard rest.isEmpty else { return nil }
        var all = Array(whole) + Array(fraction)
        var scale = power - fraction.count
        while all.last == UInt8(ascii: "0") {
            all.removeLast()
            scale += 1
        }
        digits = Array(all.drop { $0 == UInt8(ascii: "0") })
        exponent = digits.isEmpty ? 0 : scale
    }

    /// Nil if the number is not an integer or is out of range.
    package var int64: Int64? {
        guard let magnitude else { return nil }
        if isNegative {
            guard magnitude <= UInt64(1) << 63 else { return nil }
            return Int64(truncatingIfNeeded: 0 &- magnitude)
        }
        return Int64(exactly: magnitude)
    }

    /// Nil if the number is not an integer or is out of range.
    package var uint64: UInt64? {
        guard let magnitude, !isNegative || magnitude == 0 else { return nil }
        return magnitude
    }

    private var magnitude: UInt64? {
        guard exponent >= 0, digits.count + exponent <= 20 else { return nil }
        var value: UInt64 = 0
        for index in 0..<digits.count + exponent {
            let digit = index < digits.count ? digits[index] - UInt8(ascii: "0") : 0
            let (tenfold, overflow) = value.multipliedReportingOverflow(by: 10)
            let (sum, carry) = tenfold.addingReportingOverflow(UInt64(digit))
            guard !overflow, !carry else { return nil }
            value = sum
        }
        return value
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
    }
}
