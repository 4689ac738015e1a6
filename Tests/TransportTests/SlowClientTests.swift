// SlowClientTests.swift: which clients are canceled while memory is short.
// Belongs here: progress over time. Never here: the limits of one connection (FairnessTests.swift).
// Source: MemoryBudget.md, "Thresholds".

import Calls
import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("slow clients")
struct SlowClientTests {
    /// Under pressure above 4.2 MB.
    private let memory = ClientMemory(capacity: 7_000_000)

    /// A connection on which a request for `[n]` gets n times 100 kB.
    private func connect(windowBytes: UInt32 = 0, loopLimits: LoopLimits? = nil) throws -> Harness {
        let harness = try Harness(
            client: ClientSession(windowBytes: windowBytes, grantsWindow: false),
            loopLimits: loopLimits ?? LoopLimits(),
            memory: loopLimits == nil ? memory : ClientMemory())
        harness.rpc.onReceived = { call, message in
            call.send([UInt8](repeating: 3, count: Int(message[0]) * 100_000))
            if call.kind == .unary { call.finish(.ok) }
        }
        return harness
    }

    private func request(_ sizes: [UInt8], on harness: Harness) throws -> [ClientStream] {
        let streams = sizes.map {
            harness.client.request("/test.Echo/Unary", body: framed([$0])).stream
        }
        try harness.pump()
        return streams
    }

    /// Lets time pass, and calls `act` before each check.
    private func pass(checks: Int, on harness: Harness, act: () -> Void = {}) throws {
        for _ in 0..<checks {
            act()
            try harness.pump()
            harness.loop.advanceTime(by: .nanoseconds(Limits.progressCheckNanoseconds))
        }
        try harness.pump()
    }

    @Test(
        "a trickle is canceled after two seconds, until the pressure has ended",
        arguments: [true, false])
    func trickle(isByLoopLimit: Bool) throws {
        var limits = LoopLimits()
        limits.outputBytesMax = 4_200_000
        let harness = try connect(loopLimits: isByLoopLimit ? limits : nil)
        let streams = try request([20, 15, 9], on: harness)

        try pass(checks: 8, on: harness) { harness.client.grant(10, on: 1) }
        #expect(streams.map(\.closeCode) == [nil, nil, nil])
        try pass(checks: 20, on: harness) { harness.client.grant(10, on: 1) }

        #expect(streams.map(\.closeCode) == [11, nil, nil])
        #expect(harness.context.memory.shared.count(of: .slowClient) == 1)
        try harness.close()
        #expect(harness.context.bufferedBytes == 0)
    }

    @Test(
        "a steady reader keeps its response, however large, and a stalled call beside it does not")
    func steadyReader() throws {
        let harness = try connect()
        let streams = try request([60, 1], on: harness)

        try pass(checks: 80, on: harness) { harness.client.grant(5_000, on: 1) }

        #expect(streams.map(\.closeCode) == [nil, 11])
        #expect(harness.context.bufferedBytes == 5_600_005)
        try harness.close()
    }

    @Test(
        "a process that is about to run out of memory disconnects a large holder at once",
        arguments: [true, false])
    func criticalMemory(isCritical: Bool) throws {
        let harness = try connect()
        _ = try request([30], on: harness)

        memory.update(freeBytes: -1_000_000, isCritical: isCritical)
        harness.loop.advanceTime(by: .nanoseconds(Limits.memoryCheckNanoseconds))

        #expect(memory.count(of: .slowClient) == (isCritical ? 1 : 0))
        #expect((harness.context.bufferedBytes == 0) == isCritical)
        if !isCritical { try harness.close() }
    }

    @Test(
        "responses that wait for their connection are as slow as the connection",
        arguments: [true, false])
    func sharedConnection(isRead: Bool) throws {
        let harness = try connect(windowBytes: 1 << 20)
        let streams = try request([UInt8](repeating: 2, count: 32), on: harness)

        try pass(checks: 60, on: harness) { harness.client.grant(isRead ? 8_192 : 5, on: 0) }

        #expect(streams.contains { $0.closeCode == 11 } == !isRead)
        #expect(harness.context.isUnderPressure == isRead)
        try harness.close()
    }

    @Test("a stall of the event loop makes no client slow")
    func busyLoop() {
        var progress = ClientProgress()
        for check: Int64 in 0..<100 {
            let isSlow = progress.isSlow(
                holding: 1 << 20, isNetworkBusy: false, at: check * 2_000_000_000)
            #expect(!isSlow)
        }
    }

    @Test(
        "a client has ten seconds while the network is busy", arguments: [(false, 8), (true, 40)])
    func busyNetwork(isBusy: Bool, checks: Int64) {
        var progress = ClientProgress()
        let first = (0...100).first { (check: Int64) in
            progress.isSlow(
                holding: 1 << 20, isNetworkBusy: isBusy,
                at: check * Limits.progressCheckNanoseconds)
        }
        #expect(first == checks)
    }

    @Test("a canceled watch ends with INTERNAL_ERROR, after which its client resumes it")
    func unreadWatch() throws {
        let harness = try connect()
        let call = harness.client.request("/test.Echo/Chat", body: framed([50]), ends: false)

        try pass(checks: 9, on: harness)

        #expect(call.stream.closeCode == 2)
        try harness.close()
    }

    @Test("a connection whose socket takes nothing is closed")
    func blockedSocket() throws {
        let harness = try connect(windowBytes: 1 << 20)
        try harness.pump()
        try harness.channel.pipeline.syncOperations.addHandler(FlushGate(), position: .first)
        _ = try request([50], on: harness)

        try pass(checks: 8, on: harness)
        #expect(harness.channel.isActive)
        try pass(checks: 1, on: harness)

        #expect(!harness.channel.isActive)
        try harness.close()
    }
}
