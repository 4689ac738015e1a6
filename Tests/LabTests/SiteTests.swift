// SiteTests.swift: experiments with sites: their links, faults, clients and results.
// Belongs here: sites in world core, and their syntax. Never here: real processes (Tests/Conformance/test_lab.py).

import Testing

@testable import Lab

@Suite struct SiteTests {
    private static let threeSites = """
        sites a/a/b/b/c
        link a b latency 10ms
        link b c latency 25ms
        link c a latency 35ms
        latency 0
        fsync 0
        clients a/b/c
        pace 50ms
        detection 250ms
        length 2s

        """

    private func experiment(_ text: String) throws -> Experiment {
        var experiment = try ExperimentParser.parse(Self.threeSites + text, file: "test.txt")
        try experiment.resolve { (path) throws(LabError) in
            try LatencyTrace("time_s,latency_ms\n0,7\n1,7\n", file: path)
        }
        return experiment
    }

    private func trials(_ text: String) throws -> [Trial] {
        let settings = try experiment(text).series[0].settings
        return (1...3).map { seed in
            var world = CoreWorld(settings, seed: UInt64(seed))
            return world.run().trial
        }
    }

    @Test(
        "a write takes a round trip to the leader, and one from there to the nearest quorum",
        arguments: [
            ("leader a", [20, 40, 90]), ("leader b", [40, 20, 70]), ("leader c", [120, 100, 50]),
            ("leader a\nlink a b trace t.csv", [34, 68, 104]),
        ])
    func writeLatency(text: String, milliseconds: [Int]) throws {
        for trial in try trials(text + "\nfault none") {
            let measured = ["a", "b", "c"].map { trial[.writeLatency(site: $0)] }
            #expect(measured == milliseconds.map { $0 * 1000 })
        }
    }

    @Test(
        "a fault hits every member of its site, and no other",
        arguments: [
            ("fault power site a", Outcome.moved), ("fault cut site a", .moved),
            ("fault kill site b", .kept), ("fault cut site c", .kept),
            ("sites a/a/a/b/c\nfault power site a", .never),
            ("sites a/a/a/b/c\nfault cut site a", .never),
            // The leader keeps its quorum, because the links within its site still work.
            ("sites a/a/a/b/c\nfault cut site a for 1s", .kept),
        ])
    func faults(text: String, outcome: Outcome) throws {
        #expect(try trials("leader a\n" + text).map(\.outcome) == [outcome, outcome, outcome])
    }

    @Test("a link's loss replaces the general one, on that link only")
    func loss() throws {
        let text = "loss 10%\nlink a c latency 35ms loss 50%\nlink a b loss off"
        var model = NetworkModel(try experiment(text).series[0].settings, seed: 1)
        func losses(_ from: Int, _ to: Int) -> Int {
            (0..<1000).count { model.delay(from: from, to: to, now: $0) == nil }
        }
        #expect((440...560).contains(losses(4, 1)))
        #expect((60...140).contains(losses(2, 4)))
        #expect(losses(0, 3) == 0)
    }

    @Test("the first leader has the highest priority, within the site that is named")
    func firstLeader() throws {
        let leaders = try ["", "priorities 0/0/0/1/2", "priorities 2/0/0/2/0\nleader b"].map {
            try experiment("world server\n" + $0).series[0].settings.firstLeader
        }
        #expect(leaders == [nil, 4, 3])
    }

    @Test("write latencies are appended to the table, are read back, and are in the summary")
    func results() throws {
        let experiment = try experiment("leader a")
        var table = TrialTable(experiment, commit: "-")
        for trial in try trials("leader a") { table.add(trial, series: 0) }
        #expect(table.header.hasSuffix(",splits,latency@a,latency@b,latency@c"))
        var copy = TrialTable(experiment, commit: "-")
        _ = try copy.read(table.text, file: "t")
        #expect(copy.trials == table.trials)
        #expect(Summary(experiment, table.trials).text.contains("latency@c (ms)"))
    }

    @Test("the relay gets each link, and does not run if no link needs it")
    func relay() throws {
        let settings = try experiment("link a c trace t.csv").series[0].settings
        let lines = try #require(LabRun.relayedLinks(settings)).split(separator: "\n")
        let link = try #require(lines.first { $0.contains("[1, 4]") })
        #expect(lines.count == 10)
        #expect(link.contains("[35000, 35000]") && link.contains("[7000, 7000]"))
        #expect(LabRun.relayedLinks(Settings()) == nil)
    }

    @Test(
        "invalid sites are refused with the cause",
        arguments: [
            ("members 3", "places 5 members"), ("sites a/b/c/d", "link a d latency"),
            ("sites a//b", "not a site's name"), ("link a d loss 1%", "a link names \"d\""),
            ("link a a latency 1ms", "two sites"), ("link a b tail 1ms", "latency, loss or trace"),
            ("leader d", "no member in \"d\""), ("clients d", "no member in \"d\""),
            ("fault cut site d", "no member in \"d\""), ("fault cut leader site a", "not both"),
            ("fault restarts site a", "cannot target a site"),
            ("world server\nfault replace", "does not support sites"),
            ("world server\npriorities 1/0/0/0/0\nleader b", "highest priority"),
            ("show latency@d", "no client is in site \"d\""),
            ("priorities 1/0/0/0/0", "world server or processes"),
            ("world processes\nprogram etcd", "etcd has no detection"),
            ("world processes\nlink a b loss 1% burst=1s", "without bursts"),
        ])
    func mistakes(text: String, words: String) {
        let error = #expect(throws: LabError.self) { try experiment(text) }
        #expect(error?.description.contains(words) == true)
    }
}
