// PipeliningTests.swift: requests over HTTP/1.1 that come before the answer to the one before them.
// Belongs here: what they may cost memory and other connections, their order. Never here: one request at a time
// (HTTPTests.swift).
// Source: RFC 9112 section 9.3.2.

import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("HTTP/1.1 pipelining")
struct PipeliningTests {
    private static let endless = "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n"
    private static let short = "GET /whole HTTP/1.1\r\nhost: x\r\n\r\n"

    // If all of them are parsed, that takes some 2 MB a connection, and no bound knows of it.
    @Test("pipelining: what comes behind an answer without an end waits as it came, and counts")
    func behindStream() throws {
        let harness = try StreamHarness()
        let reads = ReadCounter()
        try harness.channel.pipeline.syncOperations.addHandler(reads, position: .first)
        let rest = String(repeating: Self.short, count: 1_000)

        try harness.write(Self.endless + rest)
        harness.http.opened[0].stream.begin(status: 200, headers: [])
        harness.channel.pipeline.read()

        #expect(harness.context.pipelinedBytes == rest.utf8.count)
        #expect(reads.count == 0)
        harness.http.opened[0].stream.end()
        harness.loop.advanceTime(by: .seconds(1))
        #expect(try harness.read().ranges(of: "HTTP/1.1 418").count == 1_000)
        #expect(harness.context.pipelinedBytes == 0)
        #expect(reads.count == 1)
        _ = try harness.channel.finish()
    }

    @Test("pipelining: bodies that wait count too, and are whole once it is their turn")
    func bodiesBehindStream() throws {
        let harness = try StreamHarness()
        let text = String(repeating: "one\r\n\r\ntwo", count: 50)
        let body = "content-length: \(text.utf8.count)\r\n\r\n" + text
        let chunk = "\(String(text.utf8.count, radix: 16))\r\n\(text)\r\n"
        let chunks = "transfer-encoding: chunked\r\n\r\n" + chunk + "0\r\na: b\r\n\r\n"
        let next = "POST /b HTTP/1.1\r\nhost: x\r\n"

        try harness.write(Self.endless + next + body + next + chunks)
        try harness.write(next + body)

        #expect(harness.context.pipelinedBytes > 3 * text.utf8.count)
        for place in 0..<4 {
            #expect(harness.http.opened.count == place + 1)
            harness.http.opened[place].stream.respond(HTTPResponse(status: 200))
            harness.loop.advanceTime(by: .seconds(1))
        }
        let bodies = harness.http.opened.dropFirst().map {
            String(decoding: $0.request.body, as: UTF8.self)
        }
        #expect(bodies == [text, text, text])
        #expect(harness.context.pipelinedBytes == 0 && harness.context.partialBytes == 0)
        _ = try harness.channel.finish()
    }

    @Test(
        "pipelining: above the bound of all connections, only those with few requests may add to it"
    )
    func tooMuchBehindStreams() throws {
        var loopLimits = LoopLimits()
        loopLimits.pipelinedBytesMax = 20_000
        let first = try StreamHarness(loopLimits: loopLimits)
        let harnesses = try [first, StreamHarness(beside: first), StreamHarness(beside: first)]
        for (harness, count) in zip(harnesses, [500, 500, 10]) {
            try harness.write(Self.endless + String(repeating: Self.short, count: count))
        }

        #expect(harnesses.map(\.channel.isActive) == [true, false, true])
        for harness in harnesses { _ = try harness.channel.finish(acceptAlreadyClosed: true) }
        #expect(first.context.pipelinedBytes == 0)
    }

    // The parser takes it for an error: without this, that ends the connection before its client has the answer.
    @Test("pipelining: what comes behind a last request does not cut its answer off")
    func behindLast() throws {
        let harness = try StreamHarness()
        let gate = FlushGate()
        try harness.channel.pipeline.syncOperations.addHandler(gate, position: .first)

        try harness.write(
            "GET /whole HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n" + Self.short)
        #expect(harness.channel.isActive)
        gate.open()

        #expect(try harness.read().ranges(of: "HTTP/1.1 418").count == 1)
        #expect(!harness.channel.isActive)
    }

    // Without this, a burst is answered at one go, and the other connections of the loop wait for that.
    @Test("pipelining: after some requests the other connections have their turn")
    func turns() throws {
        let harness = try StreamHarness()
        let bursts = ["", Self.endless]
        for (place, first) in bursts.enumerated() {
            try harness.write(first + String(repeating: Self.short, count: 100))
            if !first.isEmpty { harness.http.opened[0].stream.respond(HTTPResponse(status: 200)) }
            let responses = try harness.read().ranges(of: "HTTP/1.1 418").count
            #expect(responses > 10 && responses <= Limits.requestPartsPerTurn, "\(place)")

            harness.loop.advanceTime(by: .nanoseconds(Limits.turnPauseNanoseconds))
            #expect(
                try harness.read().ranges(of: "HTTP/1.1 418").count == Limits.requestPartsPerTurn)
            harness.loop.advanceTime(by: .seconds(1))
            #expect(try harness.read().ranges(of: "HTTP/1.1 418").count > 50)
        }
        _ = try harness.channel.finish()
    }

    @Test("pipelining: requests may be cut anywhere")
    func cutAnywhere() throws {
        let text =
            Self.short + "\r\nPOST /whole HTTP/1.1\r\nhost: x\r\ncontent-length: 4\r\n\r\n\r\n\r\n"
            + Self.short
        let bytes = Array(text.utf8)
        for place in 1..<bytes.count {
            let harness = try StreamHarness()
            try harness.write(Array(bytes[..<place]))
            try harness.write(Array(bytes[place...]))
            #expect(try harness.read().ranges(of: "HTTP/1.1 418").count == 3, "\(place)")
            _ = try harness.channel.finish()
        }
    }
}
