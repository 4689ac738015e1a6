// HalfCloseTests.swift: clients over HTTP/1.1 that say they send no more, and wait for their answers.
// Belongs here: who is answered, and when the connection ends. Never here: WebSockets (HTTPStreamTests.swift).
// Source: RFC 9112 section 9.6; Go's net/http, which answers over TCP and TLS alike.

import NIOCore
import NIOEmbedded
import NIOPosix
import Testing

@testable import Transport

/// Answers a tenth of a second later.
private final class SlowHTTP: HTTPHandler {
    func handle(_ request: HTTPRequest, respond: @escaping @Sendable (HTTPResponse) -> Void) {
        MultiThreadedEventLoopGroup.currentEventLoop?.scheduleTask(in: .milliseconds(100)) {
            respond(HTTPResponse(status: 200, body: Array("late".utf8)))
        }
    }
}

@Suite("HTTP/1.1 half-closed connections")
struct HalfCloseTests {
    private static let request = "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n"
    private static let short = "GET /whole HTTP/1.1\r\nhost: x\r\n\r\n"

    // Without this, the connection is closed as soon as the client has said that it sends no more.
    @Test(
        "half close: an answer that takes its time arrives, over TCP and TLS",
        arguments: [false, true])
    func lateResponse(isTLS: Bool) throws {
        let certificates = try TestCertificates()
        let pair = try certificates.make("server", hosts: ["IP:127.0.0.1"])
        let tls = TLSConfiguration(certificateFile: pair.certificateFile, keyFile: pair.keyFile)
        let server = try TestListener(tls: isTLS ? tls : nil, http: { SlowHTTP() })
        let client = try BlockingClient(
            port: server.listener.localPort, tls: isTLS ? ClientTLS(protocols: ["http/1.1"]) : nil)

        try client.write(Array((Self.short + Self.short).utf8))
        try client.endWriting()
        let responses = String(decoding: try client.readToEnd(), as: UTF8.self)

        #expect(
            responses.ranges(of: "HTTP/1.1 200 OK\r\n").count == 2 && responses.hasSuffix("late"))
        #expect(!isTLS || client.hasHeardEnd)
        try server.stop()
        #expect(server.log.all.isEmpty)
    }

    @Test("half close: whoever waits for what may have no end is told, also behind other requests")
    func endless() throws {
        let harness = try StreamHarness()
        try harness.write(Self.request + Self.short + Self.request)
        harness.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        harness.loop.run()
        #expect(harness.http.events == ["halfClosed"] && harness.channel.isActive)

        harness.http.opened[0].stream.respond(HTTPResponse(status: 200))
        #expect(try harness.read().contains("HTTP/1.1 418 "))
        #expect(harness.http.events == ["halfClosed", "halfClosed"] && harness.channel.isActive)

        harness.http.opened[1].stream.respond(HTTPResponse(status: 200))
        #expect(try harness.read().hasPrefix("HTTP/1.1 200 "))
        #expect(!harness.channel.isActive)
    }

    @Test("half close: an idle connection ends, and half a request is 400")
    func withoutRequest() throws {
        for (text, response) in [("", ""), (String(Self.request.dropLast(2)), "HTTP/1.1 400 ")] {
            let harness = try StreamHarness()
            try harness.write(Self.short)
            #expect(try harness.read().hasPrefix("HTTP/1.1 418 "))
            try harness.write(text)

            harness.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)

            #expect(try harness.read().hasPrefix(response))
            #expect(!harness.channel.isActive)
        }
    }

    @Test("half close: a client that has asked for a WebSocket can't have one")
    func beforeWebSocket() throws {
        let harness = try StreamHarness()
        let gate = FlushGate()
        try harness.write(Self.short)
        try harness.channel.pipeline.syncOperations.addHandler(gate, position: .first)
        try harness.write(HTTPStreamTests.upgrade)
        harness.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        gate.open()
        harness.loop.run()

        #expect(!harness.channel.isActive && harness.http.opened.isEmpty)
    }
}
