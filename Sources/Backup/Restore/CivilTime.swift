// CivilTime.swift: dates and times as text, in the local time zone unless the text names a zone.
// Belongs here: parsing and printing. Never here: clocks, durations (HistoryPoint.swift).
// Source: RFC 3339 section 5.6; localtime(3).

internal import Formatting
internal import Glibc

/// Converts between text and seconds since 1970.
package enum CivilTime {
    /// Why a well-formed time does not name exactly one moment.
    struct Ambiguity: Error {
        /// The predicate of an error message that starts with the time, such as "is in the future".
        let reason: String
    }

    /// A dateless time less than this far ahead is rejected: it may mean today, with a wrong clock or zone.
    private static let nearFutureSeconds: Int64 = 7200
    private static let daySeconds: Int64 = 86_400

    /// Formats a local time as "2026-01-02 14:03:00 +01:00", which `parse` accepts.
    package static func text(_ second: Int64) -> String {
        let parts = localComponents(second)
        let minutes = abs(parts.tm_gmtoff) / 60
        let zone =
            "\(parts.tm_gmtoff < 0 ? "-" : "+")\(twoDigits(minutes / 60)):\(twoDigits(minutes % 60))"
        let date =
            "\(parts.tm_year + 1900)-\(twoDigits(parts.tm_mon + 1))-\(twoDigits(parts.tm_mday))"
        let time = [parts.tm_hour, parts.tm_min, parts.tm_sec].map(twoDigits).joined(separator: ":")
        return "\(date) \(time) \(parts.tm_gmtoff == 0 ? "UTC" : zone)"
    }

    /// Formats a time as "2026-01-02T13:03:00Z", for machine-readable output.
    package static func timestamp(_ second: Int64) -> String {
        UTCTime(seconds: min(max(second, 0), 1 << 38)).description
    }

    private static func twoDigits(_ number: some BinaryInteger) -> String {
        number < 10 ? "0\(number)" : "\(number)"
    }

    private static func localComponents(_ second: Int64) -> tm {
        var time = time_t(min(max(second, 0), 1 << 38))
        var parts = tm()
        tzset()
        localtime_r(&time, &parts)
        return parts
    }

    /// Like `read`, but also returns nil for an ambiguous time.
    package static func parse(_ text: String, now: Int64) -> Int64? {
        do throws(Ambiguity) { return try read(text, now: now) } catch { return nil }
    }

    /// Reads [DATE] [HH:MM[:SS[.fraction]]] [ZONE]; a time without a date is its latest occurrence up to `now`.
    ///
    /// - Returns: nil if the text is not a time.
    static func read(_ text: String, now: Int64) throws(Ambiguity) -> Int64? {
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
        if offset == nil, let problem = LocalZone.problem {
            throw Ambiguity(
                reason: "is local time, but \(problem): add an offset such as +01:00, or UTC")
        }
        let timeOfDay = Int64(clock[0] * 3600 + clock[1] * 60 + min(clock[2], 59))
        guard let date else { return try latest(timeOfDay, offset: offset, now: now) }
        guard let midnight = midnight(of: date) else { return nil }
        return try moment(showing: midnight + timeOfDay, offset: offset)
    }

    /// The last moment up to `now` at which the clock showed a time of day.
    private static func latest(_ timeOfDay: Int64, offset: Int64?, now: Int64) throws(Ambiguity)
        -> Int64
    {
        let today = (now + (offset ?? localOffset(at: now))) / daySeconds * daySeconds
        var wallTime = today + daySeconds + timeOfDay
        var next = Int64.max
        while case let first = wallTime - (offset ?? localOffsets(around: wallTime)[0]),
            first > now + 1
        {
            next = first
            wallTime = wallTime - daySeconds
        }
        let found = try moment(showing: wallTime, offset: offset)
        guard next - now > nearFutureSeconds else {
            throw Ambiguity(
                reason:
                    "is in the future; it is \(text(now)) now. If you mean its last occurrence, "
                    + "add the date: \"\(text(found))\"")
        }
        return found
    }

    /// Converts a wall-clock time, given as seconds since 1970 as if it were UTC, to Unix time.
    private static func moment(showing wallTime: Int64, offset: Int64?) throws(Ambiguity) -> Int64 {
        if let offset { return wallTime - offset }
        let moments = localOffsets(around: wallTime).map { wallTime - $0 }.filter {
            $0 + localOffset(at: $0) == wallTime
        }
        guard let first = moments.first else {
            throw Ambiguity(
                reason:
                    "does not exist in this time zone, because the clocks were put forward (daylight saving "
                    + "time): add an offset such as +01:00, or UTC")
        }
        guard moments.count == 1 else {
            throw Ambiguity(
                reason:
                    "is ambiguous in this time zone, because the clocks were put back (daylight saving time): use "
                    + moments.map { "\"\(text($0))\"" }.joined(separator: " or "))
        }
        return first
    }

    private static func localOffset(at second: Int64) -> Int64 {
        Int64(localComponents(second).tm_gmtoff)
    }

    /// The offsets that the local zone has within a day of a moment, the largest first.
    private static func localOffsets(around second: Int64) -> [Int64] {
        Set([-daySeconds, 0, daySeconds].map { localOffset(at: second + $0) }).sorted(by: >)
    }

    /// The start of a day in UTC; nil if there is no such day.
    private static func midnight(of date: [Int32]) -> Int64? {
        let year = Int64(date[0])
        let month = Int64(date[1])
        let day = Int64(date[2])
        let days = UTCTime.daysSince1970(year: year, month: month, day: day)
        let nextMonth = UTCTime.daysSince1970(year: year, month: month + 1, day: 1)
        return (1...12).contains(month) && day >= 1 && days < nextMonth ? days * daySeconds : nil
    }

    /// Consumes numbers joined by `separator` from the start of `text`; nil unless their count is in `counts`.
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
