// Units.swift: numbers with their units, for people.
// Belongs here: rounding and words. Never here: tables (TextTable.swift).
// The numbers may come from other members, so none of them may trap.

internal import Offline

/// Short texts of quantities.
package enum Units {
    /// "1 member", "3 members".
    package static func count(_ count: Int, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : "s")"
    }

    /// With one decimal below ten.
    package static func number(_ value: Double) -> String {
        MetricFamily.number(abs(value) < 10 ? (value * 10).rounded() / 10 : value.rounded())
    }

    static func percent(_ share: Double) -> String {
        "\(MetricFamily.number((share * 100).rounded()))%"
    }

    /// "20 kB", "2.1 MB".
    package static func size(_ bytes: Int64) -> String { readableSize(UInt64(clamping: bytes)) }

    package static func duration(microseconds: Int64) -> String {
        microseconds < 100 ? "<0.1 ms" : duration(seconds: Double(microseconds) / 1e6)
    }

    /// In the largest unit of which it has at least two, or in milliseconds.
    package static func duration(seconds: Double) -> String {
        let units: [(seconds: Double, name: String)] = [
            (86_400, "days"), (3600, "h"), (60, "min"), (1, "s"),
        ]
        let unit = units.first { seconds >= 2 * $0.seconds } ?? (0.001, "ms")
        return "\(number(max(0, seconds) / unit.seconds)) \(unit.name)"
    }

    /// "2026-01-02T03:04:05Z", of seconds since 1970.
    package static func time(seconds: Int64) -> String {
        var bytes: [UInt8] = []
        LogTimestamp(millisecondsSince1970: min(max(seconds, 0), 253_402_300_799) * 1000).write(
            to: &bytes)
        return String(decoding: bytes.dropLast(".000Z".utf8.count), as: UTF8.self) + "Z"
    }
}
