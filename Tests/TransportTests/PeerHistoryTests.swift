// PeerHistoryTests.swift: the optional end of a hello.
// Belongs here: that it is read back, and left out where it says nothing. Never here: what it means (Member).

import Calls
import NIOCore
import Testing

@testable import Transport

@Suite struct PeerHistoryTests {
    private func body(_ hello: PeerHello) throws -> ByteBuffer {
        var bytes = hello.encoded
        return try #require(try PeerWire.openEnvelope(&bytes))
    }

    @Test("hello: flags and migration are read back, behind the bytes that earlier releases read")
    func suffix() throws {
        let plain = PeerHello(
            identity: PeerIdentity(clusterID: 1, memberID: 2, name: "m"),
            history: PeerHistory(incarnation: 3, lastTerm: 4, lastIndex: 5), to: 6, channel: .log)
        let known = Array(try body(plain).readableBytesView)
        for number in 0..<8 {
            var hello = plain
            hello.history.hasNoInboundPeer = number & 1 != 0
            hello.history.isURLUnconfirmed = number & 2 != 0
            hello.history.migration = UInt64(number & 4)
            let bytes = try body(hello)
            #expect(try PeerHello(body: bytes) == hello)
            #expect(bytes.readableBytesView.starts(with: known))
            #expect(bytes.readableBytes == known.count + (number == 0 ? 0 : 9))
        }
    }
}
