// ReceivedResponse.swift: what the decoders of etcd's responses have in common.
// Belongs here: the header. Never here: a second decoder of any response; add the missing field to the first.
// Source: etcd rpc.proto. `BootstrapResponse` decodes member lists, and `SnapshotPart` the snapshot stream.

/// A response as a client reads it; members, commands, the simulator, the testbed and the tests share these types.
package protocol ReceivedResponse: WireDecodable {
    /// The header; nil if the message has none, which differs from an empty one (Rules.md G4, G6).
    var sentHeader: ResponseHeader? { get }
}

extension ReceivedResponse {
    /// The header, or an empty one if the message has none.
    package var header: ResponseHeader { sentHeader ?? .empty }

    package var revision: Int64 { header.revision }
}

/// Any response of which only the header is needed, such as CompactionResponse or the response to an auth change.
package struct ReceivedHeaderResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            default: try reader.skip(field)
            }
        }
    }
}

extension ProtoReader {
    /// Reads an optional message field; repeated occurrences are merged, as proto3 specifies.
    mutating func message<Message: WireDecodable>(
        _ field: FieldTag, intoOptional message: inout Message?
    ) throws(WireError) {
        var value = message ?? .empty
        try self.message(field, into: &value)
        message = value
    }

    /// Reads a message field into a new value, without merging.
    mutating func fresh<Message: WireDecodable>(
        _ field: FieldTag
    ) throws(WireError) -> Message {
        var value = Message.empty
        try message(field, into: &value)
        return value
    }
}
