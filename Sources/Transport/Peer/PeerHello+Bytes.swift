// PeerHello+Bytes.swift: the encoding of the hello and its response; PeerWire.swift documents the layout.
// Belongs here: encoding and decoding. Never here: who is refused (PeerDirectory.swift).

import Calls
import NIOCore

extension PeerHello {
    init(body: ByteBuffer) throws(PeerFault) {
        var rest = body
        self.init(identity: PeerIdentity(clusterID: 0, memberID: 0, name: ""), to: 0, channel: .log)
        oldestVersion = try PeerWire.read(&rest)
        newestVersion = try PeerWire.read(&rest)
        clusterID = try PeerWire.read(&rest)
        from = try PeerWire.read(&rest)
        to = try PeerWire.read(&rest)
        let number = try PeerWire.read(&rest, as: UInt8.self)
        guard let channel = PeerChannel(rawValue: number) else { throw .unknownChannel(number) }
        self.channel = channel
        name = try PeerWire.readText(&rest)
        url = try PeerWire.readText(&rest)
        history.incarnation = try PeerWire.read(&rest)
        history.lastTerm = try PeerWire.read(&rest)
        history.lastIndex = try PeerWire.read(&rest)
        if rest.readableBytes >= 9 {
            let flags = try PeerWire.read(&rest, as: UInt8.self)
            history.hasNoInboundPeer = flags & 1 != 0
            history.isURLUnconfirmed = flags & 2 != 0
            history.migration = try PeerWire.read(&rest)
        }
    }

    var encoded: ByteBuffer {
        var body = ByteBuffer()
        body.writeInteger(oldestVersion, endianness: .little)
        body.writeInteger(newestVersion, endianness: .little)
        body.writeInteger(clusterID, endianness: .little)
        body.writeInteger(from, endianness: .little)
        body.writeInteger(to, endianness: .little)
        body.writeInteger(channel.rawValue)
        PeerWire.write(name, to: &body)
        PeerWire.write(url, to: &body)
        body.writeInteger(history.incarnation, endianness: .little)
        body.writeInteger(history.lastTerm, endianness: .little)
        body.writeInteger(history.lastIndex, endianness: .little)
        let flags: UInt8 = (history.hasNoInboundPeer ? 1 : 0) | (history.isURLUnconfirmed ? 2 : 0)
        if flags != 0 || history.migration != 0 {
            body.writeInteger(flags)
            body.writeInteger(history.migration, endianness: .little)
        }
        return PeerWire.envelope(body)
    }
}

struct PeerHelloResponse: Equatable {
    /// Nil if the connection is accepted.
    var refusal: PeerRefusal?
    var version: UInt16
    var memberID: UInt64
    var clusterID: UInt64
    var text: String

    init(refusal: PeerRefusal?, version: UInt16, identity: PeerIdentity, text: String) {
        self.refusal = refusal
        self.version = version
        memberID = identity.memberID
        clusterID = identity.clusterID
        self.text = text
    }

    init(body: ByteBuffer) throws(PeerFault) {
        var rest = body
        let status = try PeerWire.read(&rest, as: UInt8.self)
        if status != 0 {
            guard let refusal = PeerRefusal(rawValue: status) else { throw .unknownStatus(status) }
            self.refusal = refusal
        }
        version = try PeerWire.read(&rest)
        memberID = try PeerWire.read(&rest)
        clusterID = try PeerWire.read(&rest)
        text = try PeerWire.readText(&rest)
    }

    var encoded: ByteBuffer {
        var body = ByteBuffer()
        body.writeInteger(refusal?.rawValue ?? 0)
        body.writeInteger(version, endianness: .little)
        body.writeInteger(memberID, endianness: .little)
        body.writeInteger(clusterID, endianness: .little)
        PeerWire.write(text, to: &body)
        return PeerWire.envelope(body)
    }
}
