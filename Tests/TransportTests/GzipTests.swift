// GzipTests.swift: messages compressed by the client, and the answers it gets.
// Belongs here: the codec, and calls over one connection. Never here: real clients (Conformance).
// Source: gRPC over HTTP/2, "Message-Encoding"; grpc-go answers in the encoding of the request.

import Calls
import Testing

@testable import Transport

@Suite("gzip")
struct GzipTests {
    private static let headers = [("content-type", "application/grpc"), ("grpc-encoding", "gzip")]

    private static func packed(_ message: [UInt8]) throws -> [UInt8] {
        try #require(Gzip.compress(message))
    }

    @Test("codec: what is packed comes back, also from several files in one")
    func codec() throws {
        let message = (0..<100_000).map { UInt8(truncatingIfNeeded: $0 / 100) }
        let packed = try Self.packed(message)
        #expect(packed.count < message.count / 20)
        #expect(Gzip.decompress(packed, bytesMax: message.count) == .message(message))
        #expect(Gzip.decompress(packed + packed, bytesMax: 200_000) == .message(message + message))
        #expect(Gzip.decompress([], bytesMax: 1) == .message([]))
        // Made by another implementation.
        let hello: [UInt8] = [
            0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 0xcb, 0x48, 0xcd, 0xc9, 0xc9, 7, 0, 0x86, 0xa6,
            0x10, 0x36, 5, 0, 0, 0,
        ]
        #expect(Gzip.decompress(hello, bytesMax: 5) == .message(Array("hello".utf8)))
    }

    @Test("codec: what would not become smaller, or is large, is sent as it is")
    func notPacked() {
        #expect(Gzip.compress([]) == nil)
        #expect(Gzip.compress([1, 2, 3]) == nil)
        #expect(Gzip.compress((0..<200).map { UInt8($0) }) == nil)
        #expect(Gzip.compress([UInt8](repeating: 0, count: Limits.compressibleBytesMax + 1)) == nil)
    }

    @Test("codec: a bomb is refused by the size that it claims, or where it passes the limit")
    func bombs() throws {
        let zeros = [UInt8](repeating: 0, count: 1_000_000)
        var bomb = try Self.packed(zeros)
        #expect(Gzip.decompress(bomb, bytesMax: 999_999) == .tooLarge(1_000_000))
        #expect(Gzip.decompress(bomb, bytesMax: 1_000_000) == .message(zeros))
        // One that claims to be small.
        bomb.replaceSubrange(bomb.count - 4..<bomb.count, with: [1, 0, 0, 0])
        #expect(Gzip.decompress(bomb, bytesMax: 999_999) == .tooLarge(1_000_000))
        #expect(Gzip.decompress(bomb + bomb, bytesMax: 20_000) == .tooLarge(20_001))
    }

    @Test("codec: damaged bytes are no message")
    func corrupt() throws {
        let packed = try Self.packed([UInt8](repeating: 7, count: 1000))
        for count in 1..<packed.count {
            // The last bytes of a part may claim any size.
            switch Gzip.decompress(Array(packed.prefix(count)), bytesMax: 1000) {
            case .message: Issue.record("\(count) bytes of \(packed.count) are a message")
            case .tooLarge, .corrupt: break
            }
        }
        for place in [0, 2, packed.count - 6] {
            var wrong = packed
            wrong[place] ^= 0x55
            guard case .corrupt = Gzip.decompress(wrong, bytesMax: 1000) else {
                Issue.record("a wrong byte \(place) was not seen")
                continue
            }
        }
    }

    @Test("unary: a compressed request is taken, and its answer compressed")
    func unary() throws {
        let harness = try Harness()
        let message = [UInt8](repeating: 3, count: 500)
        harness.rpc.onReceived = { call, received in
            call.send(received)
            call.finish(.ok)
        }
        let call = harness.client.request(
            "/test.Echo/Unary", headers: Self.headers,
            body: framed(try Self.packed(message), flag: 1)
        )
        try harness.pump()

        #expect(harness.rpc.callEvents.contains(.received(message)))
        #expect(call.stream.grpcStatus == 0)
        #expect(call.stream.value("grpc-encoding") == "gzip")
        #expect(call.stream.data.first == 1)
        let response = try #require(call.stream.messages.first)
        #expect(Gzip.decompress(response, bytesMax: 500) == .message(message))
        try harness.close()
    }

    @Test("stream: each message says whether it is compressed, in both directions")
    func stream() throws {
        let harness = try Harness()
        let long = [UInt8](repeating: 3, count: 500)
        let call = harness.client.request(
            "/test.Echo/Chat", headers: Self.headers,
            body: framed(try Self.packed(long), flag: 1) + framed([1, 2]) + framed([], flag: 1))
        try harness.pump()

        let received = harness.rpc.callEvents.compactMap { event in
            if case .received(let message) = event { message } else { nil }
        }
        #expect(received == [long, [1, 2], []])
        #expect(call.stream.messages == [try Self.packed(long), [1, 2], []])
        try harness.close()
    }

    @Test("answers: a message in parts is sent as it is, also to clients that compress")
    func parts() throws {
        let harness = try Harness()
        harness.rpc.onReceived = { call, _ in
            call.beginMessage(length: 200)
            call.sendPart([UInt8](repeating: 1, count: 200))
            call.finish(.ok)
        }
        let call = harness.client.request(
            "/test.Echo/Unary", headers: Self.headers, body: framed([1]))
        try harness.pump()
        #expect(call.stream.data.first == 0)
        #expect(call.stream.messages == [[UInt8](repeating: 1, count: 200)])
        try harness.close()
    }

    @Test("requests: a bomb and damaged bytes end the call, and the handler never sees it")
    func refused() throws {
        var limits = ConnectionLimits()
        limits.receiveMessageBytesMax = 1000
        let harness = try Harness(limits: limits)
        let bomb = try Self.packed([UInt8](repeating: 0, count: 1001))
        let bodies: [([UInt8], Int, String)] = [
            (bomb, 8, "grpc: received message after decompression larger than max (1001 vs. 1000)"),
            ([1], 13, "grpc: failed to decompress the received message: unexpected EOF"),
        ]
        for (body, code, text) in bodies {
            let call = harness.client.request(
                "/test.Echo/Unary", headers: Self.headers, body: framed(body, flag: 1))
            try harness.pump()
            #expect(call.stream.grpcStatus == code)
            #expect(call.stream.grpcMessage == text)
        }
        #expect(harness.rpc.callEvents.isEmpty)
        try harness.close()
    }
}
