// KVResponses.swift: client-side decoding of the KV service's responses.
// Belongs here: decoded message types. Never here: their expected contents (the simulator's checkers, tests).
// Source: etcd rpc.proto and kv.proto. A field is optional where checks must distinguish absent from empty.

package import Etcd

package struct DecodedHeader: WireDecodable {
    package var value = ResponseHeader.empty

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: value.clusterID = try reader.uint64(field)
            case 2: value.memberID = try reader.uint64(field)
            case 3: value.revision = try reader.int64(field)
            case 4: value.raftTerm = try reader.uint64(field)
            default: try reader.skip(field)
            }
        }
    }
}

package protocol DecodedResponse: WireDecodable {
    var header: DecodedHeader? { get }
}

extension DecodedResponse {
    /// The store revision in the header; 0 if there is no header.
    package var revision: Int64 { header?.value.revision ?? 0 }
}

/// Any response of which only the header is needed, such as CompactionResponse or the response to an auth change.
package struct DecodedHeaderOnlyResponse: DecodedResponse {
    package var header: DecodedHeader?

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            default: try reader.skip(field)
            }
        }
    }
}

package struct DecodedRangeResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var kvs: [WireKeyValue] = []
    package var more = false
    package var count: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 2: try reader.messages(field, into: &kvs)
            case 3: more = try reader.bool(field)
            case 4: count = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }
}

package struct DecodedPutResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var prevKV: WireKeyValue?

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 2: try reader.message(field, intoOptional: &prevKV)
            default: try reader.skip(field)
            }
        }
    }
}

package struct DecodedDeleteRangeResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var deleted: Int64 = 0
    package var prevKVs: [WireKeyValue] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 2: deleted = try reader.int64(field)
            case 3: try reader.messages(field, into: &prevKVs)
            default: try reader.skip(field)
            }
        }
    }
}

package struct DecodedTxnResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var succeeded = false
    package var responses: [DecodedResponseOp] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 2: succeeded = try reader.bool(field)
            case 3: try reader.messages(field, into: &responses)
            default: try reader.skip(field)
            }
        }
    }
}

package enum DecodedResponseOp: WireDecodable {
    case none
    case range(DecodedRangeResponse)
    case put(DecodedPutResponse)
    case deleteRange(DecodedDeleteRangeResponse)
    case txn(DecodedTxnResponse)

    package static var empty: Self { .none }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: self = .range(try reader.fresh(field))
            case 2: self = .put(try reader.fresh(field))
            case 3: self = .deleteRange(try reader.fresh(field))
            case 4: self = .txn(try reader.fresh(field))
            default: try reader.skip(field)
            }
        }
    }
}

extension ProtoReader {
    /// Reads an optional message field; repeated occurrences are merged, as proto3 specifies.
    package mutating func message<Message: WireDecodable>(
        _ field: FieldTag, intoOptional message: inout Message?
    ) throws(WireError) {
        var value = message ?? .empty
        try self.message(field, into: &value)
        message = value
    }

    /// Reads a message field into a new value, without merging.
    package mutating func fresh<Message: WireDecodable>(
        _ field: FieldTag
    ) throws(WireError) -> Message {
        var value = Message.empty
        try message(field, into: &value)
        return value
    }
}
