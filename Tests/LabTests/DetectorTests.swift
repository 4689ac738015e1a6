// DetectorTests.swift: the baseline detectors, the conditions that they run under, and the curve.
// Belongs here: their numbers. Never here: trace files (LatencyTraceTests.swift).

import Raft
import Testing

@testable import Lab

@Suite struct DetectorTests {
    private static var configuration: Configuration {
        var configuration = Configuration(id: MemberID(1), seed: 1)
        configuration.electionTimeoutTicks = 1000
        configuration.heartbeatTicks = 100
        return configuration
    }

    private func experiment(_ text: String, _ detectors: [String: DetectorFactory] = [:]) throws
        -> Experiment
    {
        var experiment = try ExperimentParser.parse(text, file: "test.txt")
        try experiment.resolve(detectors: detectors) { (path) throws(LabError) in
            throw LabError(path)
        }
        return experiment
    }

    private func trials(_ experiment: Experiment, count: UInt64) -> [[Trial]] {
        experiment.series.map { series in
            (1...count).map { seed in
                var world = CoreWorld(series.settings, seed: seed)
                return world.run().trial
            }
        }
    }

    /// The delays of messages that are sent a millisecond apart.
    private func delays(_ text: String, count: Int = 200_000) throws -> [Int?] {
        var model = NetworkModel(try experiment(text).series[0].settings, seed: 1)
        return (0..<count).map { model.delay(from: 0, to: 1, now: $0 * 1000) }
    }

    @Test("phi accrual waits for the mean plus the normal quantile of its threshold")
    func phi() {
        var wide = PhiAccrualDetector(Self.configuration, threshold: 1)
        for gap in 0..<20 { wide.observe(.leaderHeard(afterTicks: gap % 2 * 20_000)) }
        // A mean and a deviation of 10,000, and the quantile 1.2816.
        #expect(wide.timeouts(while: .following).election == 22_816)
        var detector = PhiAccrualDetector(Self.configuration, threshold: 3)
        #expect(detector.timeouts(while: .following).election == 1000)
        for gap in 0..<20 { detector.observe(.leaderHeard(afterTicks: gap % 2 == 0 ? 90 : 110)) }
        // 100 + 3.09 * 10
        #expect(detector.timeouts(while: .following).election == 131)
    }

    @Test(
        "Akka adds its pause, has a floor on the deviation, and discards gaps beyond the threshold")
    func akka() {
        var detector = AkkaDetector(Self.configuration)
        // Its logistic approximation reaches a phi of 8 at 5.23 deviations.
        #expect(detector.timeouts(while: .following).election == 100 + 300 + 131)
        for gap in Array(repeating: 100, count: 1000) + [453, 5000] {
            detector.observe(.leaderHeard(afterTicks: gap))
        }
        #expect(detector.timeouts(while: .following).election == 100 + 300 + 53)
    }

    @Test("Cassandra waits for 8 ln 10 mean gaps, and discards gaps beyond two intervals")
    func cassandra() {
        var detector = CassandraDetector(Self.configuration, threshold: 8)
        #expect(detector.timeouts(while: .following).election == 3685)
        for gap in [50, 50, 201] { detector.observe(.leaderHeard(afterTicks: gap)) }
        #expect(detector.timeouts(while: .following).election == 1843)
    }

    @Test(
        "Dynatune tunes after 100 samples, draws with each heartbeat, and falls back when the leader changes"
    )
    func dynatune() {
        #expect([0, 0.005, 0.05, 0.3].map(DynatuneDetector.heartbeatsPerTimeout) == [2, 3, 4, 6])
        var detector = DynatuneDetector(Self.configuration, safetyFactor: 3)
        let all = (0..<2000).map { probe in
            detector.observe(.roundTrip(to: MemberID(2), ticks: probe % 2 == 0 ? 40 : 60))
            return detector.timeouts(while: .following)
        }
        #expect(all[99] == Timeouts(Self.configuration))
        #expect(Set(all[100...].map(\.election)) == Set(80..<160))
        #expect(all[100...].allSatisfy { $0.heartbeat == $0.election / 2 && $0.jitter == 0 })
        #expect(detector.timeouts(while: .leading).election == 1000)
        detector.observe(.leaderChanged)
        #expect(detector.timeouts(while: .following) == Timeouts(Self.configuration))
    }

    @Test("under loss, heartbeats over UDP cause fewer false elections, and the comparison says so")
    func comparison() throws {
        let experiment = try experiment(
            "loss 8%\nretransmit 400ms\nsweep detector quorum quorum/udp etcd:5s\nfault power leader\n"
                + "warmup 30s\nlength 20s\ncurve quorum")
        let points = CurvePoint.groups(experiment, trials(experiment, count: 20))[0]
        #expect(points[1].falseElectionsPerHour.high < points[0].falseElectionsPerHour.low)
        #expect(
            CurveComparison(of: "quorum", in: points, challengers: ["quorum"]).lost == [
                "quorum/udp", "etcd:5s",
            ])
        let udp = CurveComparison(of: "quorum/udp", in: points, challengers: ["quorum/udp"])
        #expect(!udp.lost.contains("quorum"))
    }

    @Test("trials of another world are not merged")
    func worlds() throws {
        var server = TrialTable(try experiment("world server"), commit: "a")
        server.add(Trial(seed: 1), series: 0)
        var core = TrialTable(try experiment("world core"), commit: "a")
        let error = #expect(throws: LabError.self) {
            try core.read(server.text, file: "trials.csv")
        }
        #expect(error?.description.contains("world server, not core") == true)
    }

    @Test(
        "the named detectors behave as the settings that they stand for",
        arguments: [("detector martlet", "detection 250ms"), ("detector etcd:1s", "timeout 1s+1s")])
    func sameAsSettings(named: String, setting: String) throws {
        let common = "fault power leader\nstalls 100ms every=2s\nwarmup 10s\n"
        #expect(
            trials(try experiment(common + named), count: 10)
                == trials(try experiment(common + setting), count: 10))
    }

    @Test("a program's own detector runs, and a shorter timeout trades false elections for speed")
    func curve() throws {
        let fixed: DetectorFactory = { setup in
            var configuration = setup.configuration
            configuration.electionTimeoutTicks = Int(setup.parameter ?? 0)
            return FixedTimeoutDetector(configuration)
        }
        let experiment = try experiment(
            "timeout 1s+100ms\nsweep detector mine:200ms mine:5s\nstalls 200ms every=5s sigma=0.5\n"
                + "fault power leader\nwarmup 30s\nlength 30s\ncurve", ["mine": fixed])
        let points = CurvePoint.groups(experiment, trials(experiment, count: 10))[0]
        #expect(points[0].falseElectionsPerHour.low > points[1].falseElectionsPerHour.high)
        #expect(try #require(points[0].led).high < #require(points[1].led).low)
        #expect(abs(try #require(points[1].heartbeatsPerSecond) - 10) < 1)
    }

    @Test("a stall at the end of a trial does not count as a cluster that takes no writes")
    func outcome() throws {
        let all = trials(
            try experiment("stalls 200ms every=400ms sigma=0\nfault none\nlength 2s"), count: 30)
        #expect(all[0].allSatisfy { $0.outcome == .kept })
    }

    @Test("the interval of a rate is Poisson's, and wider if events come in clusters")
    func intervals() {
        let none = Estimate(rateOf: [0, 0], hoursEach: 0.5)
        #expect(none.low == 0 && abs(none.high - 3.69) < 0.03)
        let even = Estimate(rateOf: Array(repeating: 1, count: 10), hoursEach: 0.1)
        #expect(abs(even.low - 4.80) < 0.03 && abs(even.high - 18.39) < 0.03)
        #expect(Estimate(rateOf: [10] + Array(repeating: 0, count: 9), hoursEach: 0.1).high > 50)
    }

    @Test("tail, loss, bursts, retransmission and ramp have their distributions")
    func conditions() throws {
        let late = try delays("tail 1ms alpha=2").count { $0 ?? 0 > 9000 }
        #expect((1800...2200).contains(late))
        #expect((9500...10_500).contains(try delays("loss 5%").count { $0 == nil }))
        let bursts = try delays("loss 10% burst=20ms")
        let starts = zip(bursts, bursts.dropFirst()).count { $0 != nil && $1 == nil }
        #expect(
            (18_000...22_000).contains(bursts.count { $0 == nil }) && (850...1150).contains(starts))
        let resent = Set(try delays("loss 5%\nretransmit 200ms", count: 5000))
        #expect(resent.isSuperset(of: [0, 200_000, 600_000]) && !resent.contains(nil))
        let ramp = try delays("ramp 50ms period=10s", count: 10_000).compactMap { $0 }.sorted()
        #expect(ramp[0] < 100 && abs(ramp[5000] - 25_000) < 100 && ramp[9999] > 49_900)
    }

    @Test(
        "mistakes are named",
        arguments: [
            ("detector fi", "not a detector"), ("detector phi:2s", "takes a number"),
            ("detector etcd:3", "takes a duration"), ("curve", "needs \"sweep detector\""),
            ("detector phi\ndetection 250ms", "only one"), ("loss 1% bursts=1s", "burst="),
            ("world processes\nloss 1% burst=1s", "supports only"),
            ("world processes\ndetector phi", "supports only"),
            ("sweep detector phi etcd\nwarmup 1s\ncurve akka", "not akka"),
        ])
    func mistakes(text: String, words: String) {
        let error = #expect(throws: LabError.self) { try experiment(text) }
        #expect(error?.description.contains(words) == true)
    }
}
