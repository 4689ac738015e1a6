// PingAckTests.swift: when pings are answered, with a clock the test moves.
// How often a client may ping is in KeepaliveTests.swift.

import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("answers to pings")
struct PingAckTests {
    /// What Go's clients measure the bandwidth with.
    private static let measurement: [UInt8] = [2, 4, 16, 16, 9, 14, 7, 7]

    /// Opens a stream and has it answered once, as a ping is only then one for the bandwidth.
    private func open(_ harness: Harness, message: [UInt8] = [1]) throws -> Int32 {
        let call = harness.client.request("/test.Echo/Chat", body: framed(message), ends: false)
        try harness.pump()
        #expect(call.stream.messages == [message])
        return call.id
    }

    private func ping(
        _ harness: Harness, _ payload: [UInt8]? = measurement, after milliseconds: Int64 = 0
    ) throws {
        try advance(harness, by: .milliseconds(milliseconds))
        harness.client.ping(payload)
        try harness.pump()
    }

    private func advance(_ harness: Harness, by time: TimeAmount) throws {
        harness.loop.advanceTime(by: time)
        try harness.pump()
    }

    /// Sends a message, and returns the bytes of the one write that answers it.
    private func echo(_ message: [UInt8], _ harness: Harness, on id: Int32) throws -> [UInt8] {
        let writes = harness.writes.count
        harness.client.send(framed(message), on: id)
        try harness.feed(harness.client.output())
        harness.loop.run()
        let written = try harness.take()
        #expect(harness.writes.count == writes + 1)
        harness.client.input(written)
        return written
    }

    @Test("ping: one of Go's for the bandwidth is answered behind much data, not behind little")
    func withData() throws {
        let harness = try Harness()
        let id = try open(harness)
        try ping(harness)
        let part = [UInt8](repeating: 1, count: Limits.pingHoldBytesMax / 2)
        _ = try echo(part, harness, on: id)
        #expect(harness.client.pingAcks == 0)

        let written = try echo(part, harness, on: id)

        // PING is 9 bytes and 8.
        #expect(written[3] == 0)
        #expect(written[written.count - 17 + 3] == 6)
        #expect(harness.client.pingAcks == 1)
        try harness.close()
    }

    @Test("ping: where little data follow, the answer to one of Go's clients leaves after 500 ms")
    func alone() throws {
        let harness = try Harness()
        let id = try open(harness)
        try ping(harness)
        _ = try echo([2], harness, on: id)

        try advance(harness, by: .nanoseconds(499_999_999))
        #expect(harness.client.pingAcks == 0)
        try advance(harness, by: .nanoseconds(1))
        #expect(harness.client.pingAcks == 1)
        try harness.close()
    }

    @Test("ping: one that has just come is not answered with those that have waited")
    func young() throws {
        let harness = try Harness()
        let id = try open(harness)
        let much = [UInt8](repeating: 1, count: Limits.pingHoldBytesMax)
        try ping(harness)
        _ = try echo(much, harness, on: id)
        #expect(harness.client.pingAcks == 1)

        try ping(harness, after: 300)
        try advance(harness, by: .milliseconds(200))
        #expect(harness.client.pingAcks == 1)
        try advance(harness, by: .milliseconds(300))
        #expect(harness.client.pingAcks == 2)
        try harness.close()
    }

    @Test("ping: one without data before it, as for keepalive, is answered at once")
    func keepalive() throws {
        let harness = try Harness()
        _ = try open(harness)
        try ping(harness)
        #expect(harness.client.pingAcks == 0)

        try ping(harness)

        #expect(harness.client.pingAcks == 1)
        try harness.close()
    }

    @Test(
        "ping: those of other clients, and those for keepalive, are answered at once",
        arguments: [nil, [0, 0, 0, 0, 0, 0, 4, 210], [7, 7, 14, 9, 16, 16, 4, 2]] as [[UInt8]?])
    func others(payload: [UInt8]?) throws {
        let harness = try Harness()
        let id = try open(harness)
        for number in 1...3 {
            try ping(harness, payload)
            #expect(harness.client.pingAcks == number)
            _ = try echo([2], harness, on: id)
        }
        try harness.close()
    }

    @Test("ping: a client that is sent much measures how fast it comes, and does not wait")
    func muchData() throws {
        let harness = try Harness()
        let id = try open(harness)
        try ping(harness)
        #expect(harness.client.pingAcks == 0)
        // The answer that was held back leaves ahead of them.
        let much = [UInt8](repeating: 1, count: Limits.pingHoldBytesMax + 1)
        #expect(try echo(much, harness, on: id)[3] == 6)
        #expect(harness.client.pingAcks == 1)
        try harness.close()
    }

    /// An answer in parts to a client whose window is as large as the answer.
    private func begin(_ harness: Harness, bytes: Int) throws -> RPCCall {
        harness.rpc.onReceived = { call, _ in call.beginMessage(length: bytes) }
        harness.client.request("/test.Echo/Unary", body: framed([]))
        try harness.pump()
        return try #require(harness.rpc.calls.last)
    }

    private func send(_ count: Int, _ call: RPCCall, _ harness: Harness) throws {
        call.sendPart([UInt8](repeating: 1, count: count))
        try harness.pump()
    }

    // Go's clients double their window only when two thirds of it came between a ping and its answer.
    @Test("ping: in the midst of a large answer it is answered behind a window of data")
    func inFlow() throws {
        let window = 1 << 20
        let harness = try Harness(client: ClientSession(windowBytes: UInt32(window)))
        let call = try begin(harness, bytes: 3 * window)
        try ping(harness)
        for _ in 0..<7 {
            try send(window / 8, call, harness)
            #expect(harness.client.pingAcks == 0)
        }
        try send(window / 8, call, harness)
        #expect(harness.client.pingAcks == 1)

        // The next one waits as long, for no more than half a second.
        try ping(harness)
        try send(window / 2, call, harness)
        #expect(harness.client.pingAcks == 1)
        try advance(harness, by: .milliseconds(750))
        #expect(harness.client.pingAcks == 2)
        try harness.close()
    }

    @Test("ping: in the midst of an answer that ends it is answered behind the end")
    func endOfFlow() throws {
        let harness = try Harness(client: ClientSession(windowBytes: 1 << 20))
        let call = try begin(harness, bytes: 200_000)
        try ping(harness)
        try send(199_999, call, harness)
        #expect(harness.client.pingAcks == 0)
        try send(1, call, harness)
        #expect(harness.client.pingAcks == 1)
        try harness.close()
    }

    @Test("ping: a client that opens its window no further gets its answer at once")
    func closedWindow() throws {
        let harness = try Harness(
            client: ClientSession(windowBytes: 65_535, grantsWindow: false))
        let call = try begin(harness, bytes: 200_000)
        try send(100_000, call, harness)
        try ping(harness)
        #expect(harness.client.pingAcks == 1)
        try harness.close()
    }

    @Test("ping: one that waits for its answer does not keep a closed connection")
    func closed() throws {
        let harness = try Harness()
        _ = try open(harness)
        try ping(harness)
        #expect(harness.context.pinged.count == 1)

        harness.channel.close(promise: nil)
        harness.loop.advanceTime(by: .milliseconds(500))

        #expect(harness.context.pinged.isEmpty)
        #expect(try harness.take().isEmpty)
        try harness.close()
    }

    @Test("flood: more answers to pings than may wait end the connection")
    func unreadResponses() throws {
        var limits = ConnectionLimits()
        limits.pingIntervalMinNanoseconds = 0
        limits.pingsPerSecondMax = 10 * Limits.acknowledgmentsMax
        let harness = try Harness(limits: limits)
        let call = harness.client.request("/test.Echo/Chat", ends: false)
        try harness.pump()

        for _ in 0...Limits.acknowledgmentsMax { harness.client.ping() }
        harness.client.send(framed([1]), on: call.id)
        try harness.pump()

        #expect(harness.client.goAwayCode == 11)
        #expect(harness.client.goAwayText == "too_many_pings")
        #expect(harness.rpc.callEvents.contains(.received([1])))
        #expect(!harness.channel.isActive)
        try harness.close()
    }
}
