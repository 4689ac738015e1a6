// HistoryPointTests.swift: revisions and times as people type them.
// Belongs here: parsing with an explicit zone. Never here: local time (Tests/Conformance/test_undo.py).

import Testing

@testable import Backup
@testable import Offline

@Suite struct HistoryPointTests {
    /// 2026-01-02T14:05:00Z.
    private static let now: Int64 = 1_767_362_700

    @Test(
        "point: a time is read in each usual form",
        arguments: [
            ("10m ago", 600), (" 10 Minutes  ago", 600), ("1h30m", 5400), ("2d", 172_800),
            ("1 hour ago", 3600), ("now", -1), ("14:03 UTC", 120), ("15:03:07+01:00", 113),
            ("16:06Z", 79_140), ("23:35 -0530", 32_400), ("2026-01-02T14:03:00Z", 120),
            ("2026-01-02 15:03:00.987 +01:00", 120), ("2026-01-02 UTC", 50_700),
        ] as [(String, Int64)])
    func times(text: String, age: Int64) throws {
        #expect(try HistoryPoint(text, flag: "to", now: Self.now).kind == .time(Self.now - age))
    }

    @Test("point: a number is a revision, and a printed time can be typed again")
    func roundTrip() throws {
        #expect(try HistoryPoint("1403", flag: "to", now: Self.now).kind == .revision(1403))
        #expect(CivilTime.parse(CivilTime.text(Self.now), now: 0) == Self.now)
    }

    @Test("point: only a complete POSIX rule stands in for a zone file")
    func zoneRules() {
        for rule in ["JST-9", "XYZ-5:30", "<+03>-3", "CET-1CEST,M3.5.0,M10.5.0/3"] {
            #expect(LocalZone.isPOSIXRule(rule))
        }
        for name in ["", "Asia/Tokyo", "Etc/GMT+5", "CET", "CET-1CEST", "<+03"] {
            #expect(!LocalZone.isPOSIXRule(name))
        }
    }

    @Test(
        "point: anything else is refused",
        arguments: [
            "", "0", "-5", "ago", "yesterday", "25:00", "14:60", "14:03 CET", "2025-02-30", "14.03",
            "2026-01-03T00:00:00Z", "99999999999999999999", "999999999d", "1969-01-01", "14:06Z",
            "16:05Z", "00:02 +09:50",
        ])
    func refused(text: String) {
        #expect(throws: CommandError.self) { try HistoryPoint(text, flag: "to", now: Self.now) }
    }
}
