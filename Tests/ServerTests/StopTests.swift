// StopTests.swift: what a node that stops waits for.
// Belongs here: the wait for calls, by whole nodes. Never here: how a connection is drained
// (TransportTests).

import Testing

@testable import Machine
@testable import Server

@Suite struct StopTests {
    @Test("stop: a client that waits for a lock is notified, and not waited for")
    func lock() throws {
        let running = try RunningNode()
        let holder = try running.client()
        let waiter = try running.client()
        holder.post("/v3/lock/lock", #"{"name":"YQ=="}"#)
        #expect(holder.read().contains("200 OK"))
        waiter.post("/v3/lock/lock", #"{"name":"YQ=="}"#)
        // The queue of a lock is its keys.
        let reader = try running.client()
        var response = ""
        while !response.contains(#""count":"2""#) {
            reader.post("/v3/kv/range", #"{"key":"YQ==","range_end":"Yg==","count_only":true}"#)
            response = reader.read()
        }

        running.node.stop()

        #expect(waiter.read().contains("etcdserver: server stopped"))
    }

    @Test("stop: an in-process restart does not wait for calls")
    func restartInProcess() throws {
        // Calls would be waited for 2 s. A machine that is busy with other tests may need as long now and then.
        let isQuick = try (0..<30).contains { _ in try secondsToStop() < 2 }
        #expect(isQuick)
    }

    /// How long a node takes to restart while a client does not read its response.
    private func secondsToStop() throws -> Double {
        let running = try RunningNode()
        let client = try running.client()
        let value = String(repeating: "AAAA", count: 250_000)
        client.post("/v3/kv/put", #"{"key":"YQ==","value":"\#(value)"}"#)
        #expect(client.read().contains("200 OK"))
        client.post("/v3/kv/range", #"{"key":"YQ=="}"#)
        #expect(client.read().contains("200 OK"))
        let began = MonotonicClock.nanoseconds
        running.node.stop(restarts: true)
        return Double(MonotonicClock.nanoseconds - began) / 1e9
    }
}
