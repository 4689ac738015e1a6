// UTCTimeTests.swift: the calendar in both directions.
// Belongs here: dates at the edges. Never here: time zones (HistoryPointTests.swift).

import Formatting
import Testing

@Suite("UTC time")
struct UTCTimeTests {
    @Test("a date survives the conversion to days and back")
    func roundTrip() {
        func text(_ year: Int64, _ month: Int64, _ day: Int64) -> String {
            let days = UTCTime.daysSince1970(year: year, month: month, day: day)
            return UTCTime(seconds: days * 86_400).description
        }
        #expect(text(1969, 12, 31) == "1969-12-31T00:00:00Z")
        #expect(text(2000, 2, 29) == "2000-02-29T00:00:00Z")
        #expect(text(2100, 2, 29) == "2100-03-01T00:00:00Z")
        #expect(text(0, 1, 1) == "0000-01-01T00:00:00Z")
        #expect(text(2026, 0, 0) == "2025-11-30T00:00:00Z")
        #expect(text(2026, 27, 1) == "2028-03-01T00:00:00Z")
        #expect(text(10_000, 1, 1) == "10000-01-01T00:00:00Z")
    }
}
