// ReceivedKVResponses.swift: client-side decoding of the KV service's responses.
// Belongs here: decoded message types. Never here: encoding (KVResponses.swift).
// Source: etcd rpc.proto and kv.proto.

package struct ReceivedRangeResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var kvs: [WireKeyValue] = []
    package var more = false
    package var count: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: try reader.messages(field, into: &kvs)
            case 3: more = try reader.bool(field)
            case 4: count = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }
}

package struct ReceivedPutResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var prevKV: WireKeyValue?

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: try reader.message(field, intoOptional: &prevKV)
            default: try reader.skip(field)
            }
        }
    }
}

package struct ReceivedDeleteRangeResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var deleted: Int64 = 0
    package var prevKVs: [WireKeyValue] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: deleted = try reader.int64(field)
            case 3: try reader.messages(field, into: &prevKVs)
            default: try reader.skip(field)
            }
        }
    }
}

package struct ReceivedTxnResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var succeeded = false
    package var responses: [ReceivedResponseOp] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: succeeded = try reader.bool(field)
            // The nested transactions of a rollback are not subject to `WireLimits.repeatedMessagesMax`.
            case 3: responses.append(try reader.fresh(field))
            default: try reader.skip(field)
            }
        }
    }
}

package enum ReceivedResponseOp: WireDecodable {
    case none
    case range(ReceivedRangeResponse)
    case put(ReceivedPutResponse)
    case deleteRange(ReceivedDeleteRangeResponse)
    case txn(ReceivedTxnResponse)

    package static var empty: Self { .none }

    /// The keys that a range has found; empty for other operations.
    package var kvs: [WireKeyValue] {
        if case .range(let range) = self { range.kvs } else { [] }
    }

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
