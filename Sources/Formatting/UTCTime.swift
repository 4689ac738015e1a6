// UTCTime.swift: the Gregorian calendar in UTC, and times as RFC 3339 text.
// Belongs here: date arithmetic. Never here: clocks, time zones (CivilTime.swift).

/// A moment in year 0 or later.
///
/// Its `description` has no trailing zeros in the fraction, as in Go.
package struct UTCTime: CustomStringConvertible {
    private let seconds: Int64
    private let nanoseconds: Int64

    /// Takes a time since 1970.
    package init(seconds: Int64 = 0, nanoseconds: Int64 = 0) {
        let (carry, fraction) = Self.divide(nanoseconds, by: 1_000_000_000)
        self.seconds = seconds + carry
        self.nanoseconds = fraction
    }

    package var description: String {
        var bytes: [UInt8] = []
        var digits = 9
        var rest = nanoseconds
        while digits > 0, rest % 10 == 0 {
            digits = digits - 1
            rest = rest / 10
        }
        append(to: &bytes, fractionDigits: digits)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Appends "2026-01-02T03:04:05.678Z", with the fraction truncated to `fractionDigits`.
    package func append(to bytes: inout [UInt8], fractionDigits: Int) {
        func put(_ value: Int64, from highestPlace: Int64, then separator: Unicode.Scalar) {
            var place = highestPlace
            while place > 0 {
                bytes.append(UInt8(ascii: "0") + UInt8(value / place % 10))
                place /= 10
            }
            bytes.append(UInt8(ascii: separator))
        }
        let (days, second) = Self.divide(seconds, by: 86_400)
        let (year, month, day) = Self.date(daysSince1970: days)
        put(year, from: year < 10_000 ? 1000 : 10_000, then: "-")
        put(month, from: 10, then: "-")
        put(day, from: 10, then: "T")
        put(second / 3600, from: 10, then: ":")
        put(second / 60 % 60, from: 10, then: ":")
        put(second % 60, from: 10, then: fractionDigits > 0 ? "." : "Z")
        guard fractionDigits > 0 else { return }
        var unit: Int64 = 1
        for _ in fractionDigits..<9 { unit *= 10 }
        put(nanoseconds / unit, from: 100_000_000 / unit, then: "Z")
    }

    /// The inverse of `date(daysSince1970:)`; a month or day out of range carries over, as in timegm(3).
    package static func daysSince1970(year: Int64, month: Int64, day: Int64) -> Int64 {
        let (carry, marchMonth) = divide(month - 3, by: 12)
        let (era, yearOfEra) = divide(year + carry, by: 400)
        let leapDays: Int64 = yearOfEra / 4 - yearOfEra / 100
        let dayOfYear: Int64 = (marchMonth * 153 + 2) / 5 + day - 1
        return era * 146_097 + yearOfEra * 365 + leapDays + dayOfYear - 719_468
    }

    /// Years are counted from March, so that the leap day comes last; a 400-year era has 146,097 days.
    private static func date(daysSince1970: Int64) -> (year: Int64, month: Int64, day: Int64) {
        let (era, dayOfEra) = divide(daysSince1970 + 719_468, by: 146_097)
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let marchMonth = (5 * dayOfYear + 2) / 153
        let day = dayOfYear - (153 * marchMonth + 2) / 5 + 1
        let month = marchMonth < 10 ? marchMonth + 3 : marchMonth - 9
        return (era * 400 + yearOfEra + (month <= 2 ? 1 : 0), month, day)
    }

    /// Divides and rounds down, so that times before 1970 work too.
    private static func divide(_ value: Int64, by divisor: Int64) -> (Int64, Int64) {
        let (quotient, remainder) = value.quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }
}
