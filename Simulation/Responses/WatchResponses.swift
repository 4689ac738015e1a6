// WatchResponses.swift: client-side decoding of the Watch service's responses.
// Belongs here: decoded message types. Never here: their expected contents (the simulator's checkers, tests).
// Source: etcd rpc.proto, WatchResponse; kv.proto, Event.

package import Etcd

/// A decoded `mvccpb.Event`.
package struct DecodedEvent: WireDecodable {
    package var type: Int32 = 0
    package var kv: WireKeyValue?
    package var prevKV: WireKeyValue?

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: type = try reader.int32(field)
            case 2: try reader.message(field, intoOptional: &kv)
            case 3: try reader.message(field, intoOptional: &prevKV)
            default: try reader.skip(field)
            }
        }
    }
}

package struct DecodedWatchResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var watchID: Int64 = 0
    package var created = false
    package var canceled = false
    package var compactRevision: Int64 = 0
    package var cancelReason = ""
    package var fragment = false
    package var events: [DecodedEvent] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 2: watchID = try reader.int64(field)
            case 3: created = try reader.bool(field)
            case 4: canceled = try reader.bool(field)
            case 5: compactRevision = try reader.int64(field)
            case 6: cancelReason = try reader.string(field)
            case 7: fragment = try reader.bool(field)
            case 11: try reader.messages(field, into: &events)
            default: try reader.skip(field)
            }
        }
    }
}
