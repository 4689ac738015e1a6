// TestListener.swift: a real listener on a free loopback port, with an echo service, closed when a
// test ends.

import Calls
import NIOCore
import NIOPosix

@testable import Transport

/// Answers at once: unary and chat calls by echo, the method `List` with the peer's certificate
/// name.
final class EchoRPC: RPCHandler {
    func start(_ call: RPCCall) {}

    func received(_ call: RPCCall, _ message: [UInt8]) {
        if call.kind == .serverStream {
            call.send(Array((call.peer.certificateCommonName ?? "nobody").utf8))
        } else {
            call.send(message)
        }
        if call.kind == .unary { call.finish(.ok) }
    }

    func halfClosed(_ call: RPCCall) { call.finish(.ok) }
    func canceled(_ call: RPCCall, _ reason: CancelReason) {}
    func drained(_ call: RPCCall) {}
    func endOfTurn() {}
}

/// Answers unary calls by echo, a tenth of a second later.
final class SlowRPC: RPCHandler {
    func start(_ call: RPCCall) {}

    func received(_ call: RPCCall, _ message: [UInt8]) {
        call.connection.loop.eventLoop.scheduleTask(in: .milliseconds(100)) {
            call.send(message)
            call.finish(.ok)
        }
    }

    func halfClosed(_ call: RPCCall) {}
    func canceled(_ call: RPCCall, _ reason: CancelReason) {}
    func drained(_ call: RPCCall) {}
    func endOfTurn() {}
}

final class TestListener {
    let listener: Listener
    let registry: HandlerRegistry
    let log = EventLog()
    private let group: MultiThreadedEventLoopGroup

    init(
        tls: TLSConfiguration? = nil, limits: ConnectionLimits = ConnectionLimits(),
        servesRPC: Bool = true, change: (inout ListenerConfiguration) -> Void = { _ in },
        allowance: ConnectionAllowance = ConnectionAllowance(),
        rpc: @escaping @Sendable () -> any RPCHandler = { EchoRPC() },
        http: @escaping @Sendable () -> any HTTPHandler = { DescribingHTTP() }
    ) throws {
        let log = self.log
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        do {
            registry = try HandlerRegistry(
                group: group, methods: testMethods, rpc: { _, _ in rpc() },
                http: { _, _ in http() }, report: { log.append($0) })
            var configuration = ListenerConfiguration(
                address: .tcp(host: "127.0.0.1", port: 0), tls: tls, limits: limits,
                servesRPC: servesRPC)
            change(&configuration)
            listener = try Listener.bind(
                configuration, registry: registry, allowance: allowance)
        } catch {
            try group.syncShutdownGracefully()
            throw error
        }
    }

    /// Closes the listener, all connections and the loops.
    func stop() throws {
        listener.close()
        try group.syncShutdownGracefully()
    }
}
