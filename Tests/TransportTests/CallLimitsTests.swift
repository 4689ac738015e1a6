// CallLimitsTests.swift: how many calls clients may have open, and how many they may end at once.
// Belongs here: numbers of calls. Never here: their bytes (FairnessTests.swift), floods
// (KeepaliveTests.swift).

import Calls
import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("number of calls")
struct CallLimitsTests {
    /// Has a client begin calls that wait for ever.
    private func begin(_ count: Int, _ harness: Harness) throws -> [ClientStream] {
        let streams = (0..<count).map { _ in
            harness.client.request("/test.Echo/Chat", ends: false).stream
        }
        try harness.pump()
        return streams
    }

    @Test("calls: a client with many idle ones keeps itself out, and nobody else")
    func idleCalls() throws {
        var loopLimits = LoopLimits()
        loopLimits.callsMax = 70
        let hog = try Harness(loopLimits: loopLimits)
        let second = try Harness(beside: hog)
        let third = try Harness(beside: hog)

        #expect(try begin(70, hog).allSatisfy { $0.closeCode == nil })
        #expect(try begin(1, hog).map(\.closeCode) == [7])
        #expect(try begin(Limits.fewCalls, second).allSatisfy { $0.closeCode == nil })
        #expect(try begin(1, second).map(\.closeCode) == [7])
        // Twice the bound is too much from anybody.
        #expect(try begin(7, third).map(\.closeCode) == [nil, nil, nil, nil, nil, nil, 7])

        #expect(hog.log.all == [.callsRefused(peer: "10.0.0.1:1234", calls: 70)])
        for harness in [third, second, hog] { try harness.close() }
        #expect(hog.context.callCount == 0)
    }

    @Test("resets: a client may end all calls at once that were open for a while")
    func resetsOfOldCalls() throws {
        var limits = ConnectionLimits()
        limits.resetsPerSecondMax = 10
        let harness = try Harness(limits: limits)
        _ = try begin(30, harness)
        harness.loop.advanceTime(by: .milliseconds(100))

        for id in harness.client.streams.keys { harness.client.reset(id) }
        try harness.pump()

        #expect(harness.client.goAwayCode == nil)
        #expect(harness.connection.calls.isEmpty)
        try harness.close()
    }

    @Test("resets: those of calls that have ended already do not count")
    func resetsOfEndedCalls() throws {
        var limits = ConnectionLimits()
        limits.resetsPerSecondMax = 10
        let harness = try Harness(limits: limits)
        harness.rpc.onReceived = { call, _ in call.finish(RPCStatus(.notFound, "x")) }
        for _ in 0..<30 {
            let call = harness.client.request("/test.Echo/Unary", body: framed([1]))
            try harness.pump()
            #expect(call.stream.closeCode == 0)
            harness.client.reset(call.id)
            try harness.pump()
        }

        #expect(harness.client.goAwayCode == nil)
        try harness.close()
    }
}
