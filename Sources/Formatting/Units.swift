// Units.swift: human-readable numbers with units.
// Belongs here: rounding and unit names. Never here: tables (TextTable.swift).
// The numbers may come from other members, so no input may cause a trap.

/// Short texts of quantities.
package enum Units {
    /// "1 member", "3 members".
    package static func count(_ count: Int, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : "s")"
    }

    /// Unrounded, as Prometheus reads it; a whole number has no fraction.
    package static func exact(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
        if let whole = Int64(exactly: value) { return "\(whole)" }
        return "\(value)"
    }

    /// With one decimal below ten.
    package static func number(_ value: Double) -> String {
        exact(abs(value) < 10 ? (value * 10).rounded() / 10 : value.rounded())
    }

    package static func percent(_ share: Double) -> String {
        "\(exact((share * 100).rounded()))%"
    }

    /// In powers of 1000, with one decimal below ten: "20 kB", "2.1 MB".
    package static func size(_ bytes: some BinaryInteger) -> String {
        var value = Double(UInt64(clamping: bytes))
        var unit = 0
        let units = ["B", "kB", "MB", "GB", "TB"]
        while value >= 1000, unit < units.count - 1 {
            value /= 1000
            unit += 1
        }
        guard unit > 0, value < 10 else { return "\(Int(value.rounded())) \(units[unit])" }
        let tenths = Int((value * 10).rounded())
        return "\(tenths / 10).\(tenths % 10) \(units[unit])"
    }

    /// In whole MiB, rounded down.
    package static func mebibytes(_ bytes: some BinaryInteger) -> String { "\(bytes >> 20) MiB" }

    package static func duration(microseconds: Int64) -> String {
        microseconds < 100 ? "<0.1 ms" : duration(seconds: Double(microseconds) / 1e6)
    }

    /// Formats a duration in the largest unit that gives a value of at least 2, or else in milliseconds.
    package static func duration(seconds: Double) -> String {
        let units: [(seconds: Double, name: String)] = [
            (86_400, "days"), (3600, "h"), (60, "min"), (1, "s"),
        ]
        let unit = units.first { seconds >= 2 * $0.seconds } ?? (0.001, "ms")
        return "\(number(max(0, seconds) / unit.seconds)) \(unit.name)"
    }

    /// Formats a Unix time as "2026-01-02T03:04:05Z".
    package static func time(seconds: Int64) -> String {
        UTCTime(seconds: min(max(seconds, 0), 253_402_300_799)).description
    }
}
