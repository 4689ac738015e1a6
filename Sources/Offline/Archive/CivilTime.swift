// CivilTime.swift: dates and times of day as text, in the local time zone unless they name another.
// Belongs here: parsing and printing. Never here: clocks, durations (HistoryPoint.swift).
// Source: RFC 3339 section 5.6; mktime(3).

internal import Glibc

/// Converts between text and seconds since 1970.
package enum CivilTime {
    /// "2026-01-02 14:03:00 +01:00", which `parse` reads again.
    package static func text(_ second: Int64) -> String {
        let parts = local(second)
        let minutes = abs(parts.tm_gmtoff) / 60
        let zone = "\(parts.tm_gmtoff < 0 ? "-" : "+")\(two(minutes / 60)):\(two(minutes % 60))"
        let date = "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))"
        let time = [parts.tm_hour, parts.tm_min, parts.tm_sec].map(two).joined(separator: ":")
        return "\(date) \(time) \(parts.tm_gmtoff == 0 ? "UTC" : zone)"
    }

    private static func two(_ number: some BinaryInteger) -> String {
        number < 10 ? "0\(number)" : "\(number)"
    }

    private static func local(_ second: Int64) -> tm {
        var (time, parts) = (time_t(min(max(second, 0), 1 << 38)), tm())
        tzset()
        localtime_r(&time, &parts)
        return parts
    }

    /// Reads [DATE] [HH:MM[:SS[.fraction]]] [ZONE]; a time without a date is its latest occurrence up to `now`.
    package static func parse(_ text: String, now: Int64) -> Int64? {
        var rest = text.lowercased().filter { $0 != "\u{a0}" }[...]
        let date = numbers(&rest, separator: "-", counts: 3...3)
        if date != nil { rest = rest.drop { $0 == "t" || $0 == " " } }
        let time = numbers(&rest, separator: ":", counts: 2...3)
        if time?.count == 3, rest.first == "." { rest = rest.dropFirst().drop(while: \.isNumber) }
        let zone = rest.filter { $0 != " " }
        let offset = offset(of: zone)
        guard date != nil || time != nil, zone.isEmpty || offset != nil else { return nil }
        let clock = (time ?? []) + [0, 0, 0]
        guard clock[0] < 24, clock[1] < 60, clock[2] <= 60 else { return nil }
        if let date { return second(on: date, at: clock, offset: offset) }
        return (0...2).lazy.compactMap { daysBack -> Int64? in
            var (shifted, day) = (time_t(now + (offset ?? Int64(local(now).tm_gmtoff))), tm())
            shifted -= daysBack * 86_400
            gmtime_r(&shifted, &day)
            return second(
                on: [day.tm_year + 1900, day.tm_mon + 1, day.tm_mday], at: clock, offset: offset)
        }.first { $0 <= now + 1 }
    }

    private static func second(on date: [Int32], at clock: [Int32], offset: Int64?) -> Int64? {
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (date[0] - 1900, date[1] - 1, date[2])
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (clock[0], clock[1], min(clock[2], 59))
        parts.tm_isdst = -1
        let second = offset.map { Int64(timegm(&parts)) - $0 } ?? Int64(mktime(&parts))
        // Both functions move a day that does not exist into the next month.
        return parts.tm_mon == date[1] - 1 && parts.tm_mday == date[2] ? second : nil
    }

    /// Takes numbers with a separator between them off the front of a text.
    private static func numbers(
        _ text: inout Substring, separator: Character, counts: ClosedRange<Int>
    ) -> [Int32]? {
        let word = text.prefix { $0.isASCII && $0.isNumber || $0 == separator }
        let parts = word.split(separator: separator, omittingEmptySubsequences: false)
        let numbers = parts.compactMap { $0.count <= 4 ? Int32($0) : nil }
        guard counts.contains(parts.count), numbers.count == parts.count else { return nil }
        text = text[word.endIndex...]
        return numbers
    }

    /// The seconds east of UTC of "z", "utc", "+01:00", "-0530" or "+01".
    private static func offset(of zone: String) -> Int64? {
        guard !["z", "utc", "gmt"].contains(zone) else { return 0 }
        let digits = zone.dropFirst().filter { $0 != ":" }
        guard let sign = zone.first, "+-".contains(sign), [2, 4].contains(digits.count),
            let hours = UInt8(digits.prefix(2)), let minutes = UInt8("0" + digits.dropFirst(2)),
            hours < 24, minutes < 60
        else { return nil }
        return (sign == "-" ? -60 : 60) * (Int64(hours) * 60 + Int64(minutes))
    }
}
