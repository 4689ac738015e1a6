// ExperimentTests.swift: the text of experiments: what it means, and what is refused.
// Belongs here: the parser and its parts. Never here: trials (CoreWorldTests.swift), figures (ResultTests.swift).

import Testing

@testable import Lab

@Suite struct ExperimentTests {
    private func parse(_ text: String) throws -> Experiment {
        try ExperimentParser.parse(text, file: "some/test.txt")
    }

    @Test("times: units, fractions, spreads and ranges")
    func times() throws {
        #expect(try Span("150ms").microseconds == 150_000)
        #expect(try Span("1.5s") == .milliseconds(1500))
        #expect(try Span("0") == .zero)
        #expect(try Span("2m").description == "2m")
        #expect(try Span("90s").description == "90s")
        for text in ["", "5", "ms", "5 ms", "-1s", "1e9h", "2x"] {
            #expect(throws: LabError.self) { try Span(text) }
        }
        #expect(
            try SpanRange(["10ms", "spread=10%"]) == SpanRange(.milliseconds(9), .milliseconds(11)))
        #expect(try SpanRange(["30ms..40ms"]) == SpanRange(.milliseconds(30), .milliseconds(40)))
        #expect(throws: LabError.self) { try SpanRange(["40ms..30ms"]) }
    }

    @Test("sweeps are multiplied, and cases are one more")
    func sweeps() throws {
        let experiment = try parse(
            """
            members 5   # a remark
            tick 1ms
            sweep timeout 150ms+0ms 150ms+5ms
            sweep fault kill leader | stop 5s follower
            case a: heartbeat 10ms; prevote off
            case b: heartbeat 20ms
            heartbeat 50%
            """)
        #expect(experiment.name == "test")
        #expect(experiment.sweeps == ["timeout", "fault", "case"])
        #expect(experiment.series.count == 8)
        let one = try #require(
            experiment.series.first { series in
                series.name == "timeout=150ms+5ms fault=stop_5s_follower case=a"
            })
        #expect(one.settings.members == 5)
        #expect(one.settings.jitter == .milliseconds(5))
        #expect(one.settings.fault.kind == .stop && one.settings.fault.target == .follower)
        #expect(one.settings.fault.duration == .seconds(5))
        #expect(!one.settings.preVote && one.settings.heartbeatSpan == .milliseconds(10))
    }

    @Test("faults: whom, when, how long")
    func faults() throws {
        let fault = try Fault(
            "power leader and follower after heartbeat for 10s".split(separator: " "))
        #expect(fault.kind == .power && fault.target == .both && fault.timing == .afterHeartbeat)
        #expect(fault.duration == .seconds(10))
        #expect(try Fault(["disk", "+100ms", "leader"]).kind == .disk(.milliseconds(100)))
        let links = try Fault(["ways", "010/001/100"]).kind
        #expect(
            links == .links([[false, true, false], [false, false, true], [true, false, false]]))
        #expect(Fault.allLinkMatrices(members: 3).count == 64)
        #expect(Set(Fault.allLinkMatrices(members: 3)).count == 64)
        for text in [
            "burn", "stop leader", "disk", "ways 01/1", "kill leader and leader", "kill after",
        ] {
            #expect(throws: LabError.self, "\(text)") { try Fault(text.split(separator: " ")) }
        }
    }

    @Test("mistakes are named with their line")
    func mistakes() {
        for (text, place) in [
            ("members 3\nmembres 5", "some/test.txt:2: \"membres\""),
            ("sweep timeout", "some/test.txt:1: \"sweep timeout\" needs values"),
            ("sweep way 1ms\nsweep way 2ms", "some/test.txt:2: \"way\" is swept twice"),
            ("timeout 100ms+0ms\nheartbeat 200ms", "some/test.txt: all: a timeout of 100ms"),
            ("expect timeout=1s+1s led median 2s", "some/test.txt: no series has timeout=1s+1s"),
            ("expect led middle 2s", "some/test.txt:1: \"led\" must be followed by"),
            ("trials 0", "some/test.txt:1: \"trials\""),
            ("expect never share under 1e30%", "some/test.txt:1: \"1e30%\" exceeds"),
        ] {
            let error = #expect(throws: LabError.self) { try parse(text) }
            #expect(error?.description.hasPrefix(place) == true, "\(error?.description ?? "none")")
        }
    }

    @Test("expectations: published values, bounds and other series")
    func expectations() throws {
        let experiment = try parse(
            """
            sweep world core server
            expect led median 287ms within 20%
            expect world=core splits share 18.1%
            expect write median as world=core within 10%
            expect never share under 1%
            """)
        let first = experiment.expectations[0]
        #expect(first.value == .number(287_000) && first.rule == .within(20))
        #expect(first.isMet(344_000, by: 287_000) && !first.isMet(345_000, by: 287_000))
        #expect(!first.isMet(nil, by: 287_000))
        #expect(experiment.expectations[1].value == .number(18_100))
        #expect(experiment.expectations[1].rule == .informational)
        #expect(experiment.counterpart(of: 1, with: [Label(name: "world", value: "core")]) == 0)
        #expect(experiment.expectations[3].subject == .outcome(.never))
        #expect(experiment.shownColumns == [.led, .splits, .write])
    }
}
