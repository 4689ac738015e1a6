// ReceivedWatchResponses.swift: client-side decoding of the Watch service's responses.
// Belongs here: decoded message types. Never here: encoding (WatchResponses.swift).
// Source: etcd rpc.proto, WatchResponse; kv.proto, Event.

/// A decoded `mvccpb.Event`.
package struct ReceivedEvent: WireDecodable {
    package var type: Int32 = 0
    package var kv = WireKeyValue()
    /// Holds `prevKV` out of line, because a standby decodes very many events at once and never asks for it.
    private var previous: [WireKeyValue] = []

    package var prevKV: WireKeyValue? {
        get { previous.first }
        set { previous = newValue.map { [$0] } ?? [] }
    }

    package var isDelete: Bool { type == EventType.delete.rawValue }

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: type = try reader.int32(field)
            case 2: try reader.message(field, into: &kv)
            case 3: try reader.message(field, intoOptional: &prevKV)
            default: try reader.skip(field)
            }
        }
    }
}

package struct ReceivedWatchResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var watchID: Int64 = 0
    package var created = false
    package var canceled = false
    package var compactRevision: Int64 = 0
    package var cancelReason = ""
    package var fragment = false
    package var events: [ReceivedEvent] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: watchID = try reader.int64(field)
            case 3: created = try reader.bool(field)
            case 4: canceled = try reader.bool(field)
            case 5: compactRevision = try reader.int64(field)
            case 6: cancelReason = try reader.string(field)
            case 7: fragment = try reader.bool(field)
            // One revision may have more events than `WireLimits.repeatedMessagesMax`.
            case 11: events.append(try reader.fresh(field))
            default: try reader.skip(field)
            }
        }
    }
}
