// LatencyTraceTests.swift: recorded traces, as scripts and spreadsheets save them.
// Belongs here: reading and replaying. Never here: other conditions (DetectorTests.swift).

import Testing

@testable import Lab

@Suite struct LatencyTraceTests {
    @Test(
        "the same trace in many forms",
        arguments: [
            "time_s,rtt_ms\n0,1.5\n1,\n2,1200\n",
            "Ping to Frankfurt\r\n\r\nTime (s);RTT (ms);Note\r\n0;1,5;a\r\n1;timeout;\"b;c\"\r\n2;1.200,0;\r\n;;\r\n",
            "# exported\n\"Timestamp\",\"rttMs\"\n\"2026-01-31T23:59:59Z\",\"1.5\"\n"
                + "2026-02-01 01:00:00+01:00,NaN\n2026-02-01T00:00:01.000Z,\"1,200\"",
            "Ping times, over time\ntime,rtt_min,ping_count,rtt_avg\n0,1,1,1.5\n1,,2,\n2,1,3,1200",
            "time;RTT (\u{FFFD}s)\n0;1500\n1;\n2;1200000",
            "time\tlatency [us]\n23:59:59\t750\n00:00:00\t-\n00:00:01\t600 ms\n",
            "rtt  time_ms\n1.2s  2000\n# a remark\nlost  1000\n1.5  0\n",
        ])
    func forms(text: String) throws {
        let trace = try LatencyTrace(text, file: "t.csv")
        #expect(
            trace.times == [0, 1_000_000, 2_000_000] && trace.latencies == [750, nil, 600_000])
        #expect(
            [999_999, 1_000_000, 2_999_999, 3_000_000].map(trace.latency) == [
                750, nil, 600_000, 750,
            ])
    }

    @Test(
        "what cannot be read is refused with its line",
        arguments: [
            ("0,1\n1,2", "t.csv: no header"), ("time,rtt\n0,1", "two different times"),
            ("time,rtt\n0,1\n1,fast", "t.csv:3: \"fast\""),
            ("time,rtt\n0,1\n1,-2", "t.csv:3: \"-2\""),
            ("time,rtt\n0,\"1,234\"\n1,2", "t.csv:2: the comma"),
            ("time,rtt\n0,1,5\n1,2", "more cells"),
            ("time,rtt\n1769817600000,1\n1769817601000,1", "name the unit"),
            ("time,rtt\n46095.41666,1\n46095.41667,1", "day numbers"),
            ("time,rtt\n0,1\n#REF!,1\n2,1", "t.csv:3: "),
            ("time,rtt,latency\n0,1,1\n1,1,1", "exactly one"),
            ("time,rtt\n0,1\n1,1\n20", "too few cells"),
            ("time,rtt\n01/02/2026 10:00:00,1", "is not a time"),
        ])
    func refused(text: String, words: String) {
        let error = #expect(throws: LabError.self) { try LatencyTrace(text, file: "t.csv") }
        #expect(error?.description.contains(words) == true)
    }

    @Test("rows with the same time are all replayed")
    func equalTimes() throws {
        let trace = try LatencyTrace("time,latency\n0,1\n0,2\n1,3\n1,4", file: "t.csv")
        #expect(trace.times == [0, 500_000, 1_000_000, 1_500_000] && trace.length == 2_000_000)
    }

    @Test("byte order marks are understood")
    func encodings() {
        let forms: [[UInt8]] = [
            [0xEF, 0xBB, 0xBF, 0x74], [0xFF, 0xFE, 0x74, 0], [0xFE, 0xFF, 0, 0x74],
        ]
        #expect(forms.map(System.text) == ["t", "t", "t"])
    }
}
