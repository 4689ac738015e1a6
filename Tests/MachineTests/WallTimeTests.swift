// WallTimeTests.swift: wall-clock time as RFC 3339 text.
// Belongs here: formatting given times. Never here: the layout of log lines (LoggingTests.swift).

import Testing

@testable import Machine

@Suite struct WallTimeTests {
    @Test(
        "time: leap days, year ends and times before 1970",
        arguments: [
            (0, "1970-01-01T00:00:00.000Z"), (-1, "1969-12-31T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_709_251_199_999, "2024-02-29T23:59:59.999Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (1_798_761_600_000, "2027-01-01T00:00:00.000Z"),
        ] as [(Int64, String)])
    func timestamps(milliseconds: Int64, text: String) {
        var bytes: [UInt8] = []
        WallTime(millisecondsSince1970: milliseconds).write(to: &bytes)
        #expect(String(decoding: bytes, as: UTF8.self) == text)
    }
}
