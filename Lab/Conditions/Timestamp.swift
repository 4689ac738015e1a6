// Timestamp.swift: the clock times in a latency trace.
// Belongs here: ISO 8601 and times of day. Never here: plain numbers (TraceColumns.swift).

import Formatting

/// Reads `14:03:07.5`, and `2026-01-31 14:03:07` with an optional `T` and time zone.
enum Timestamp {
    private static let day = 86_400e6

    /// The microseconds since 1970, or since midnight if there is no date; nil if the text is neither.
    ///
    /// - Parameter previous: the time of the previous row, used to detect a rollover at midnight.
    static func microseconds(of text: String, after previous: Double?) -> Double? {
        let parts = text.split(maxSplits: 1) { $0 == "T" || $0 == " " }
        guard parts.count == 2 else {
            guard let time = seconds(ofClock: text[...]).map({ $0 * 1e6 }) else { return nil }
            return time + (((previous ?? time) - time) / day).rounded() * day
        }
        let date = parts[0].split { $0 == "-" || $0 == "/" }.map { Int64($0) ?? 0 }
        let clock = parts[1].prefix { !" Z+-".contains($0) }
        guard date.count == 3, (1970...9999).contains(date[0]), (1...12).contains(date[1]),
            (1...31).contains(date[2]), let time = seconds(ofClock: clock),
            let offset = seconds(ofZone: parts[1].dropFirst(clock.count).filter { $0 != " " })
        else { return nil }
        let days = UTCTime.daysSince1970(year: date[0], month: date[1], day: date[2])
        return (Double(days * 86_400) + time - offset) * 1e6
    }

    private static func seconds(ofClock text: Substring) -> Double? {
        let fields = text.split(separator: ":").map { field in
            Double(String(field.map { $0 == "," ? "." : $0 })) ?? -1
        }
        guard fields.count == 3, fields.allSatisfy({ (0..<61).contains($0) }) else { return nil }
        return fields[0] * 3600 + fields[1] * 60 + fields[2]
    }

    private static func seconds(ofZone text: String) -> Double? {
        if ["", "Z", "UTC"].contains(text) { return 0 }
        let digits = text.dropFirst().filter { $0 != ":" }
        guard "+-".contains(text.prefix(1)), [2, 4].contains(digits.count),
            let hours = UInt8(digits.prefix(2)), let minutes = UInt8("0" + digits.dropFirst(2))
        else { return nil }
        return (text.first == "-" ? -1 : 1) * (Double(hours) * 3600 + Double(minutes) * 60)
    }
}
