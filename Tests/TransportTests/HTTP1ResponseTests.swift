// HTTP1ResponseTests.swift: the bytes of answers over HTTP/1.1, and what comes while one is due.
// Source: RFC 9110 sections 5.5 and 8.6, RFC 9112 section 9.3.2.

import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("HTTP/1.1 answers")
struct HTTP1ResponseTests {
    private static let request = "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n"

    @Test("a text that would end its line stays within it")
    func headerText() {
        let text = "x\r\nset-cookie: y\u{0}\u{7f}\tz\n"
        let response = HTTPResponse(status: 200, headers: [("a", text), ("b\r\nc", "d")])
        let head = ByteBuffer(headOf: response, .length(3), isLast: true)
        #expect(
            String(buffer: head)
                == "HTTP/1.1 200 OK\r\nA: x  set-cookie: y   z \r\nB  c: d\r\nContent-Length: 3\r\n"
                + "Connection: close\r\n\r\n")
    }

    @Test("header names are spelled as etcd spells them, and values are left alone")
    func headerCase() {
        let headers = [("x-etcd-cluster-id", "a-b"), ("Sec-WebSocket-Accept", "c"), ("x--1-", "d")]
        let response = HTTPResponse(status: 200, headers: headers)
        #expect(
            String(buffer: ByteBuffer(headOf: response, .chunks, isLast: false))
                == "HTTP/1.1 200 OK\r\nX-Etcd-Cluster-Id: a-b\r\nSec-WebSocket-Accept: c\r\nX--1-: d\r\n"
                + "Transfer-Encoding: chunked\r\n\r\n")
    }

    @Test("an answer that has no body by its status has no length either")
    func withoutBody() throws {
        let harness = try StreamHarness()
        for (status, line) in [(204, "204 No Content"), (304, "304 Not Modified"), (599, "599 ")] {
            try harness.write(Self.request)
            harness.http.opened.last?.stream.respond(HTTPResponse(status: status))
            let length = status == 599 ? "Content-Length: 0\r\n" : ""
            #expect(try harness.read() == "HTTP/1.1 \(line)\r\n\(length)\r\n")
        }
        _ = try harness.channel.finish()
    }

    @Test("HTTP/1.0: a connection goes on if its client asks for that, and it is told so")
    func keptConnection() throws {
        let harness = try StreamHarness()
        for _ in 0..<2 {
            try harness.write("GET /whole HTTP/1.0\r\nconnection: keep-alive\r\n\r\n")
            #expect(try harness.read().contains("\r\nConnection: keep-alive\r\n"))
        }
        try harness.write("GET /whole HTTP/1.0\r\n\r\n")
        #expect(try harness.read().contains("\r\nConnection: close\r\n"))
        #expect(!harness.channel.isActive)
    }

    @Test("what is no request, behind one that waits, is refused once that is answered")
    func garbageBehindRequest() throws {
        let harness = try StreamHarness()
        try harness.write(Self.request + "NONSENSE\r\n\r\n")
        try harness.write("MORE OF IT\r\n\r\n")
        #expect(try harness.read() == "")

        harness.http.opened[0].stream.respond(HTTPResponse(status: 200))

        let responses = try harness.read()
        #expect(responses.hasPrefix("HTTP/1.1 200 OK\r\n") && responses.contains("HTTP/1.1 400 "))
        #expect(!harness.channel.isActive && harness.http.opened.count == 1)
    }

    @Test("the connection is read while a request waits, until there is something behind it")
    func reading() throws {
        let harness = try StreamHarness()
        let reads = ReadCounter()
        try harness.channel.pipeline.syncOperations.addHandler(reads, position: .first)
        try harness.write(Self.request)
        harness.channel.pipeline.read()
        #expect(reads.count == 1)
        try harness.write(Self.request)
        harness.channel.pipeline.read()
        #expect(reads.count == 1)

        harness.http.opened[0].stream.respond(HTTPResponse(status: 200))

        harness.loop.run()
        #expect(harness.http.opened.count == 2 && reads.count == 2)
        _ = try harness.channel.finish()
    }

    @Test("a connection ends so long after its last answer, and not while a request waits")
    func idle() throws {
        let harness = try StreamHarness()
        try harness.write("GET /whole HTTP/1.1\r\nhost: x\r\n\r\n")
        harness.loop.advanceTime(by: .seconds(100))
        try harness.write(Self.request)
        harness.loop.advanceTime(by: .seconds(1_000))
        harness.http.opened[0].stream.respond(HTTPResponse(status: 200))
        harness.loop.advanceTime(by: .seconds(119))
        #expect(harness.channel.isActive)
        harness.loop.advanceTime(by: .seconds(1))
        #expect(!harness.channel.isActive)
    }
}
