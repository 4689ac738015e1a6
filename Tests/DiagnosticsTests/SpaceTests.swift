// SpaceTests.swift: forecasts from hours of made-up samples, and the findings about space.
// Belongs here: shapes of growth, and thresholds. Never here: naming prefixes (test_status_growth.py).

import Calls
import Etcd
import Testing

@testable import Diagnostics

@Suite struct SpaceTests {
    private static let megabyte: Int64 = 1_000_000

    private func disk(free: Int64, of total: Int64, fullIn seconds: Int64? = nil) -> DiskReport {
        DiskReport(
            directory: "/data", holdsDatabase: true, totalBytes: total * Self.megabyte,
            freeBytes: free * Self.megabyte,
            forecast: seconds.map {
                Forecast(grownBytes: 5000, observedSeconds: 600, remainingSeconds: $0)
            })
    }

    /// The reports of a member whose quota and disk both have 8000 MB, at intervals that do not divide a minute.
    ///
    /// - Parameter usage: the megabytes in use at a second.
    private func reports(
        for duration: Int, compactingEvery cycle: Int? = nil, usage: (Int) -> Double
    ) -> [(second: Int, space: SpaceReport)] {
        var history = SpaceHistory(quotaBytes: 8000 * Self.megabyte, compactsAutomatically: false)
        return stride(from: 0, through: duration, by: 5).compactMap { second in
            let bytes = Int64(usage(second) * 1e6)
            var sampled = disk(free: 8000, of: 8000)
            sampled.freeBytes -= bytes
            history.add(
                seconds: Double(second), bytesInUse: bytes,
                compactedRevision: cycle.map { Int64(1 + second / $0) } ?? 0, disks: [sampled])
            return second % 35 == 0 || second == duration ? (second, history.report) : nil
        }
    }

    @Test func steadyGrowthIsExtrapolated() throws {
        let space = try #require(reports(for: 200) { 6800 + Double($0) }.last).space
        #expect(space.quota?.remainingSeconds == 1000)
        #expect(space.disks[0].forecast?.remainingSeconds == 1000)
    }

    @Test(arguments: [300, 3600])
    func aStableSawtoothHasNoForecast(cycle: Int) {
        let all = reports(for: 4 * 3600, compactingEvery: cycle) { second in
            let height = 500 + 40 * Double(second / cycle % 5)
            return 7000 + height * Double(second % cycle) / Double(cycle)
        }
        #expect(all.allSatisfy { $0.space.quota == nil && $0.space.disks[0].forecast == nil })
    }

    @Test func aRisingSawtoothIsExtrapolatedFromItsPeaks() {
        let all = reports(for: 7200, compactingEvery: 300) {
            6000 + Double($0) / 10 + Double($0 % 300) / 3
        }
        for (second, space) in all where space.quota != nil || second > 3000 {
            let expected = 19_000 - Int64(second)
            #expect(abs((space.quota?.remainingSeconds ?? 0) - expected) < expected / 3)
        }
    }

    @Test func aRunawayIsSeenBetweenTwoCompactions() {
        let all = reports(for: 1450, compactingEvery: 300) {
            5000 + Double($0 % 300) / 10 + 10 * Double(max(0, $0 - 1250))
        }
        #expect(all.last?.space.quota?.remainingSeconds == 97)
    }

    @Test func aSingleStepHasNoForecast() {
        let all = reports(for: 3000) { ($0 < 1500 ? 6000 : 7000) + Double($0) / 1e4 }
        #expect(all.allSatisfy { $0.space.quota == nil })
    }

    /// The findings about two members, of which only the follower reports `space`; `full` means 90% of the quota.
    private func findings(_ space: SpaceReport?, full: Bool = false, alarms: [String] = []) throws
        -> [Finding]
    {
        let members = (1...2).map { (id: UInt64) in
            WireMember.with {
                $0.id = id << 32
                $0.name = "n\(id)"
            }
        }
        let reports = try members.map { member in
            var report = MemberReport(id: member.id, clusterID: 7)
            report.members = members
            report.term = 2
            report.leader = 1 << 32
            report.alarms = alarms
            report.databaseBytes = 900 * Self.megabyte
            report.bytesInUse = 900 * Self.megabyte
            report.quotaBytes = (full ? 1000 : 8000) * Self.megabyte
            report.space = member.name == "n2" ? space : nil
            return try MemberReport(decoding: report.encoded())
        }
        return Diagnosis(Survey(reports: reports)).findings.filter {
            [.quota, .diskFilling].contains($0.kind)
        }
    }

    @Test func theQuotaWarningHasATimeIfAnyMemberKnowsIt() throws {
        let space = SpaceReport(
            quota: Forecast(grownBytes: 5_000_000, observedSeconds: 600, remainingSeconds: 10_800))
        let usage = "n1 uses 90% of its quota of 1.0 GB."
        let time =
            "Usage grew by 5.0 MB in the last 10 min. At that rate, the quota is reached in about 3 h."
        #expect(try findings(space, full: true).map(\.evidence) == [[usage, time]])
        #expect(try findings(nil, full: true).map(\.evidence) == [[usage]])
        #expect(try findings(space, full: true, alarms: ["NOSPACE"]).map(\.evidence) == [[usage]])
        #expect(try findings(space).isEmpty)
    }

    @Test func aDiskIsReportedIfItIsShortOfSpaceOrFullSoon() throws {
        let cases: [(DiskReport, Bool)] = [
            (disk(free: 1000, of: 50_000), true),
            (disk(free: 20_000, of: 1_000_000), false),
            (disk(free: 20_000, of: 1_000_000, fullIn: 7200), true),
            (disk(free: 20_000, of: 1_000_000, fullIn: 200_000), false),
            (disk(free: 500_000, of: 1_000_000, fullIn: 7200), false),
            (disk(free: 1000, of: 2000), false),
            (disk(free: 0, of: 0), false),
        ]
        for (disk, isReported) in cases {
            let kinds = try findings(SpaceReport(disks: [disk])).map(\.kind)
            #expect(kinds == (isReported ? [.diskFilling] : []), "\(disk)")
        }
    }
}
