// WireMessage.swift: the protocols for decoding and encoding messages.
// Belongs here: the entry points for a whole message. Never here: fields of a message.
// Source: protobuf, proto3: the last value of a field wins, embedded messages are merged.

package protocol WireDecodable: Equatable, Sendable {
    /// The message with every field unset.
    ///
    /// This is not `init()`, because declaring that would suppress the memberwise initializer, which the type's own
    /// module and tests use. Other modules build messages by calling `with`.
    static var empty: Self { get }
    /// Reads fields up to the end of the innermost open message, and merges them into this one.
    mutating func merge(from reader: inout ProtoReader) throws(WireError)
}

/// A message that can also be encoded, such as a client's request that is forwarded to the leader.
package protocol WireMessage: WireDecodable {
    /// Appends the fields that differ from their default, in the order of their numbers.
    func encode(into writer: inout ProtoWriter)
    /// An estimate of the encoded size, with which a large message is written without being copied again.
    var bytesExpected: Int { get }
}

extension WireDecodable {
    /// Returns an empty message modified by `fill`.
    @inline(__always)
    package static func with(_ fill: (inout Self) -> Void) -> Self {
        var message = empty
        fill(&message)
        return message
    }

    /// Decodes a whole message; its byte fields share the storage of `bytes`.
    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = .empty
        var reader = ProtoReader(bytes)
        try merge(from: &reader)
    }
}

extension WireMessage {
    package var bytesExpected: Int { 0 }

    package func encoded() -> [UInt8] {
        // Most messages are small, so this capacity avoids repeated reallocation.
        var writer = ProtoWriter(capacity: 128 + bytesExpected)
        encode(into: &writer)
        return writer.bytes
    }
}

/// A request without fields; any fields that a newer client sends are skipped.
package protocol EmptyWireMessage: WireMessage {}

extension EmptyWireMessage {
    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            try reader.skip(field)
        }
    }

    package func encode(into writer: inout ProtoWriter) {}
}

extension WireDecodable {
    /// Decodes a message; returns nil if the bytes are malformed.
    package init?(valid bytes: [UInt8]) {
        do throws(WireError) {
            try self.init(decoding: bytes)
        } catch {
            return nil
        }
    }
}
