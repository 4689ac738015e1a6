// HTTPUpgradeTests.swift: connections over HTTP/1.1 that change their protocol or are asked to, and what
// a WebSocket may leave incomplete.
// Source: RFC 9110 sections 7.8 and 9.3.6, RFC 6455 section 5.4.
// Java's HTTP client and `curl --http2` send `Upgrade: h2c` with their first request. NIO's parser then
// took nothing more from the connection, and held all that came without a bound.

import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

extension HTTPStreamTests {
    @Test("HTTP/1.1: a request for another protocol is answered, and is the last one")
    func refusedUpgrade() throws {
        let upgrade =
            "GET /a HTTP/1.1\r\nhost: x\r\nconnection: Upgrade, HTTP2-Settings\r\n"
            + "upgrade: h2c\r\nhttp2-settings: AAMAAABk\r\n\r\n"
        let toProxy =
            "GET /a HTTP/1.1\r\nhost: x\r\nproxy-connection: upgrade\r\nupgrade: x\r\n\r\n"
        let tunnel = "CONNECT x:1 HTTP/1.1\r\nhost: x:1\r\n\r\n"
        for request in [upgrade, toProxy, tunnel] {
            let harness = try StreamHarness()
            try harness.write(request)
            let stream = try #require(harness.http.opened.first).stream
            let gate = FlushGate()
            let reads = ReadCounter()
            try harness.channel.pipeline.syncOperations.addHandler(gate, position: .first)
            try harness.channel.pipeline.syncOperations.addHandler(reads, position: .first)

            stream.respond(HTTPResponse(status: 200))
            harness.channel.pipeline.read()
            #expect(reads.count == 0)
            gate.open()

            #expect(try harness.read().contains("Connection: close\r\n"))
            #expect(!harness.channel.isActive)
        }
    }

    @Test("HTTP/1.1: what comes behind a request for another protocol is held up to a bound")
    func behindLastRequest() throws {
        let harness = try StreamHarness()
        try harness.write(
            "GET /a HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n")
        try harness.write([UInt8](repeating: 0, count: Limits.unparsedBytesMax))
        #expect(harness.channel.isActive)

        try harness.write([0])

        #expect(!harness.channel.isActive)
    }

    @Test("HTTP/1.1: an upgrade that the connection is not to make leaves it open")
    func upgradeOfAnotherHop() throws {
        let harness = try StreamHarness()
        for _ in 0..<2 {
            try harness.write("GET /whole HTTP/1.1\r\nhost: x\r\nupgrade: h2c\r\n\r\n")
            #expect(try harness.read().hasPrefix("HTTP/1.1 418 "))
        }
        _ = try harness.channel.finish()
    }

    @Test("WebSocket: a connection that has served requests can become one")
    func laterUpgrade() throws {
        let harness = try StreamHarness()
        for _ in 0..<2 {
            try harness.write("GET /whole HTTP/1.1\r\nhost: x\r\n\r\n")
            #expect(try harness.read().hasPrefix("HTTP/1.1 418 "))
        }

        try harness.write(Self.upgrade)
        #expect(try harness.read().hasPrefix("HTTP/1.1 101 "))
        try harness.write(frame(0x81, "one"))

        #expect(harness.http.received == ["one"])
        _ = try harness.channel.finish()
    }

    @Test("WebSocket: messages may come with the request for one")
    func messagesWithUpgrade() throws {
        let harness = try StreamHarness()
        let messages = frame(0x81, "one") + frame(0x81, "two")

        try harness.write(Array(Self.upgrade.utf8) + messages.dropLast(3))
        #expect(try harness.read().hasPrefix("HTTP/1.1 101 "))
        try harness.write(Array(messages.suffix(3)))

        #expect(harness.http.received == ["one", "two"])
        _ = try harness.channel.finish()
    }

    // Without this, browsers close the connection at once; the token itself must not come back.
    @Test("WebSocket: of a token named as a protocol the scheme is chosen, and nothing else")
    func bearerProtocol() throws {
        for (wanted, isChosen) in [
            ("Bearer, abc.7", true), ("Bearer,abc.7", true), ("chat", false),
        ] {
            let harness = try StreamHarness()
            let header = "host: x\r\nsec-websocket-protocol: \(wanted)"
            try harness.write(Self.upgrade.replacing("host: x", with: header))
            let response = try harness.read()
            #expect(response.hasPrefix("HTTP/1.1 101 "))
            #expect(response.contains("Sec-WebSocket-Protocol: Bearer\r\n") == isChosen)
            #expect(!response.contains("abc.7") && !response.contains("chat"))
            _ = try harness.channel.finish()
        }
    }

    @Test("WebSocket: nothing is read while the client has yet to take the answer to its request")
    func unreadUpgrade() throws {
        let harness = try StreamHarness()
        try harness.write("GET /whole HTTP/1.1\r\nhost: x\r\n\r\n")
        #expect(try harness.read().hasPrefix("HTTP/1.1 418 "))
        let gate = FlushGate()
        let reads = ReadCounter()
        try harness.channel.pipeline.syncOperations.addHandler(gate, position: .first)
        try harness.channel.pipeline.syncOperations.addHandler(reads, position: .first)
        try harness.write(Self.upgrade)
        harness.channel.pipeline.read()
        #expect(reads.count == 0)

        gate.open()

        #expect(try harness.read().hasPrefix("HTTP/1.1 101 "))
        #expect(reads.count == 1)
        try harness.write(frame(0x81, "one"))
        #expect(harness.http.received == ["one"])
        _ = try harness.channel.finish()
    }

    @Test("WebSocket: a request for one may come before the answer to the one before it")
    func pipelinedUpgrade() throws {
        let harness = try StreamHarness()
        try harness.write("POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n")
        try harness.write(Self.upgrade)
        harness.http.opened[0].stream.respond(HTTPResponse(status: 200))

        let responses = try harness.read()
        #expect(responses.hasPrefix("HTTP/1.1 200 ") && responses.contains("HTTP/1.1 101 "))
        #expect(harness.http.opened.last?.stream.isWebSocket == true)
        try harness.write(frame(0x81, "one"))
        #expect(harness.http.received == ["one"])
        _ = try harness.channel.finish()
    }

    @Test(
        "WebSocket: what has come of a frame counts on the loop, and ends the connection above it")
    func incompleteFrame() throws {
        var loopLimits = LoopLimits()
        loopLimits.partialBytesMax = 400
        let (harness, _) = try socket(loopLimits: loopLimits)
        let message = frame(0x81, String(repeating: "x", count: 120))
        try harness.write(Array(message.dropLast(20)))
        #expect(harness.context.partialBytes == 100)
        try harness.write(Array(message.suffix(20)))
        #expect(harness.context.partialBytes == 0 && harness.http.received.count == 1)

        // 900 bytes, of which clients of HTTP/1.1 may have three quarters of 400 on their way.
        let head: [UInt8] = [0x82, 0xfe, 0x03, 0x84, 1, 2, 3, 4]
        try harness.write(head + [UInt8](repeating: 0, count: 300))
        #expect(harness.channel.isActive)
        try harness.write([0])
        #expect(!harness.channel.isActive && harness.context.partialBytes == 0)
    }

    @Test("WebSocket: silence may last, a message that has begun has to come to its end")
    func incompleteMessage() throws {
        for beginning in [Array(frame(0x81, "message").dropLast()), frame(0x01, "mess")] {
            let (harness, _) = try socket()
            try harness.write(frame(0x81, "whole"))
            harness.loop.advanceTime(by: .seconds(1_000))
            #expect(harness.channel.isActive)

            try harness.write(beginning)
            harness.loop.advanceTime(by: .seconds(119))
            #expect(harness.channel.isActive)
            harness.loop.advanceTime(by: .seconds(1))
            #expect(!harness.channel.isActive && harness.context.partialBytes == 0)
        }
    }
}
