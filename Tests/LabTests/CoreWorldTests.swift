// CoreWorldTests.swift: trials of cores: the same a second time, and as the formula has it.
// Belongs here: whole trials. Never here: the text of experiments (ExperimentTests.swift), figures (ResultTests.swift).

import Testing

@testable import Lab

@Suite struct CoreWorldTests {
    private func run(_ text: String, seeds: ClosedRange<UInt64>) throws -> TrialTable {
        let experiment = try ExperimentParser.parse(text, file: "test.txt")
        var table = TrialTable(experiment, commit: "-")
        for (place, series) in experiment.series.enumerated() {
            for seed in seeds {
                var world = CoreWorld(series.settings, seed: seed)
                table.add(world.run().trial, series: place)
            }
        }
        return table
    }

    @Test("the same seeds give the same bytes, in one go or in two")
    func repeats() throws {
        let text = """
            members 3
            clients 2
            pace 50ms
            length 3s
            sweep fault kill leader | stop 1s leader | deaf follower | restarts | disk +100ms leader
            """
        let first = try run(text, seeds: 1...4)
        #expect(try run(text, seeds: 1...4).text == first.text)
        var merged = try run(text, seeds: 3...4)
        _ = try merged.read(try run(text, seeds: 1...2).text, file: "part")
        merged.sort()
        #expect(merged.text == first.text)
        #expect(try run(text, seeds: 5...8).text != first.text)
    }

    @Test("elections without a winner are as many as the formula of the thesis has")
    func splitVotes() throws {
        let table = try run(
            """
            members 5
            save 0
            tick 10us
            prevote off
            way 100ms
            timeout 1s+1s
            fault power leader at heartbeat
            """, seeds: 1...600)
        let share = try #require(Sample(table.trials[0], .splits).compute(.share))
        // 5.2 %, with three standard deviations of 600 trials.
        #expect((2500...8000).contains(share), "\(share)")
        let median = try #require(Sample(table.trials[0], .led).compute(.median))
        #expect((1_430_000...1_505_000).contains(median), "\(median)")
    }

    @Test("each fault does what it says")
    func faults() throws {
        func outcomes(_ fault: String, _ more: String = "") throws -> [Outcome] {
            try run("length 8s\nfault \(fault)\n\(more)", seeds: 1...5).trials[0].map(\.outcome)
        }
        let moved = [Outcome](repeating: .moved, count: 5)
        let kept = [Outcome](repeating: .kept, count: 5)
        for fault in [
            "kill leader", "power leader", "stop 3s leader", "cut leader", "mute leader",
            "deaf leader",
        ] {
            #expect(try outcomes(fault) == moved, "\(fault)")
        }
        #expect(try outcomes("move leader") == moved)
        #expect(try outcomes("restarts", "members 5\nlength 14s") == moved)
        for fault in [
            "none", "kill follower", "cut follower", "disk +1s leader", "stop 1s follower",
        ] {
            #expect(try outcomes(fault) == kept, "\(fault)")
        }
        #expect(try outcomes("power leader and follower") == [Outcome](repeating: .never, count: 5))
        #expect(try outcomes("ways 000/000/000") == [Outcome](repeating: .never, count: 5))
        #expect(
            try outcomes("power leader and follower for 2s")
                != [Outcome](repeating: .never, count: 5))
    }

    @Test("clients see what the fault costs them")
    func clients() throws {
        let text = "clients 2\npace 20ms\nlength 3s\nfault power leader"
        let trials = try run(text, seeds: 1...5).trials[0]
        for trial in trials {
            let led = try #require(trial[.led])
            let write = try #require(trial[.write])
            let read = try #require(trial[.read])
            let watch = try #require(trial[.watch])
            let gap = try #require(trial[.gap])
            #expect(led < write && led < read && write <= watch + 1000 && write <= gap + 20_000)
            #expect(led >= 900_000 && gap < 2_200_000)
            #expect(trial[.unwritable].map { $0 > 30_000 } == true)
        }
    }
}
