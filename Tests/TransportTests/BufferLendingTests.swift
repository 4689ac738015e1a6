// BufferLendingTests.swift: how much memory a socket keeps that takes nothing.
// Belongs here: the sizes of the buffers in a channel. Never here: what is in them.
// A client that stopped reading once kept 256 KiB for every small answer, which no bound counted.

import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("buffers in a channel")
struct BufferLendingTests {
    /// The capacities of the buffers that have left a channel.
    private func capacities(_ channel: EmbeddedChannel) throws -> [Int] {
        var found: [Int] = []
        while let buffer = try channel.readOutbound(as: ByteBuffer.self) {
            found.append(buffer.capacity)
        }
        return found
    }

    @Test(
        "push-back: small answers that a socket does not take keep one large buffer, not one each")
    func smallResponses() throws {
        let harness = try Harness()
        try harness.pump()
        let gate = FlushGate()
        try harness.channel.pipeline.syncOperations.addHandler(gate, position: .first)

        for _ in 0..<10 {
            harness.client.request("/test.Echo/Unary", body: framed([1]))
            try harness.feed(harness.client.output())
            harness.loop.run()
        }
        gate.open()

        let kept = try capacities(harness.channel)
        #expect(kept.count == 10)
        #expect(kept.dropFirst().allSatisfy { $0 <= 1_024 })

        // A socket that takes everything again is given the loop's own buffer: nothing is copied.
        harness.client.request("/test.Echo/Unary", body: framed([1]))
        try harness.feed(harness.client.output())
        harness.loop.run()
        #expect(try capacities(harness.channel) == [Limits.outputBufferBytes])
        try harness.close()
    }

    @Test("push-back: nor do small TLS records")
    func smallRecords() throws {
        let loop = EmbeddedEventLoop()
        let log = EventLog()
        let certificates = try TestCertificates()
        let pair = try certificates.make("one", hosts: ["IP:127.0.0.1"])
        let configuration = TLSConfiguration(
            certificateFile: pair.certificateFile, keyFile: pair.keyFile,
            trustedCAFile: certificates.authorityFile)
        func connect(_ role: TLSRole, _ purpose: TLSPurpose) throws -> EmbeddedChannel {
            let channel = EmbeddedChannel(loop: loop)
            let handler = TLSHandler(
                role: role, buffers: TLSBuffers(),
                context: try TLSContext(configuration, purpose: purpose), peer: "other",
                timeoutNanoseconds: 1_000_000_000, report: { log.append($0) })
            try channel.pipeline.syncOperations.addHandler(handler)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            return channel
        }
        let acceptor = try connect(.accepting, .peerAccepting)
        let dialer = try connect(.dialing(host: "127.0.0.1"), .peerDialing)
        var isSilent = false
        while !isSilent {
            isSilent = true
            for (from, to) in [(dialer, acceptor), (acceptor, dialer)] {
                while let records = try from.readOutbound(as: ByteBuffer.self) {
                    isSilent = false
                    try to.writeInbound(records)
                }
            }
        }
        let gate = FlushGate()
        try acceptor.pipeline.syncOperations.addHandler(gate, position: .first)

        for _ in 0..<10 {
            acceptor.pipeline.syncOperations.writeAndFlush(
                NIOAny(ByteBuffer(bytes: [1, 2, 3])), promise: nil)
        }
        gate.open()

        let kept = try capacities(acceptor)
        #expect(kept.count == 10)
        #expect(kept.dropFirst().allSatisfy { $0 <= 1_024 })
        for channel in [dialer, acceptor] { _ = try channel.finish(acceptAlreadyClosed: true) }
        #expect(log.all.isEmpty)
    }
}
