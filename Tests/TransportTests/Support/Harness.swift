// Harness.swift: a server connection and a client session in one thread, with a clock that tests
// move.

import Calls
import NIOCore
import NIOEmbedded

@testable import Transport

final class Harness {
    let loop: EmbeddedEventLoop
    let channel: EmbeddedChannel
    let rpc: RecordingRPC
    let http: DescribingHTTP
    let log: EventLog
    let context: LoopContext
    let connection: HTTP2Connection
    let client: ClientSession
    /// Sizes of the server's writes, in order.
    private(set) var writes: [Int] = []

    /// - Parameter other: a connection of the same event loop, whose handlers this one shares.
    init(
        limits: ConnectionLimits = ConnectionLimits(), client: ClientSession = ClientSession(),
        servesRPC: Bool = true, loopLimits: LoopLimits = LoopLimits(),
        memory: ClientMemory = ClientMemory(), beside other: Harness? = nil
    ) throws {
        let loop = other?.loop ?? EmbeddedEventLoop()
        let rpc = other?.rpc ?? RecordingRPC()
        let http = other?.http ?? DescribingHTTP()
        let log = other?.log ?? EventLog()
        self.loop = loop
        self.rpc = rpc
        self.http = http
        self.log = log
        channel = EmbeddedChannel(loop: loop)
        context =
            other?.context
            ?? LoopContext(
                eventLoop: loop, methods: MethodTable(testMethods), rpc: rpc, http: http,
                counters: TransportCounters(), limits: loopLimits, memory: memory,
                report: { log.append($0) })
        connection = HTTP2Connection(
            loop: context, peer: PeerInfo(address: "10.0.0.1:1234"), limits: limits,
            servesRPC: servesRPC)
        self.client = client
        try channel.pipeline.syncOperations.addHandler(connection)
        try channel.connect(to: SocketAddress(ipAddress: "10.0.0.1", port: 1234)).wait()
    }

    /// Gives bytes to the server in one read.
    func feed(_ bytes: [UInt8]) throws {
        guard !bytes.isEmpty, channel.isActive else { return }
        try channel.writeInbound(ByteBuffer(bytes: bytes))
    }

    /// Takes what the server has written, as one list of bytes.
    func take() throws -> [UInt8] {
        var all: [UInt8] = []
        while let buffer = try channel.readOutbound(as: ByteBuffer.self) {
            writes.append(buffer.readableBytes)
            all += Array(buffer.readableBytesView)
        }
        return all
    }

    /// Moves bytes both ways until both sides are silent.
    func pump() throws {
        var isSilent = false
        while !isSilent {
            let request = client.output()
            try feed(request)
            loop.run()
            let response = try take()
            client.input(response)
            isSilent = request.isEmpty && response.isEmpty
        }
    }

    /// Closes the channel, so that the connection lets go of everything.
    func close() throws {
        _ = try channel.finish(acceptAlreadyClosed: true)
        loop.run()
    }
}
