// WatchResponses.swift: the responses of a watch stream; an event is encoded once for all watchers.
// Belongs here: fields and their order. Never here: which watcher gets which events.
// Source: etcd rpc.proto, WatchResponse; kv.proto, Event.

/// All fields of a WatchResponse except its events (etcd rpc.proto, WatchResponse).
package struct WatchResponseHead: Hashable, Sendable {
    package var header: ResponseHeader
    package var watchID: Int64
    package var created = false
    package var canceled = false
    package var compactRevision: Int64 = 0
    package var cancelReason = ""
    package var fragment = false

    package var encodedSize: Int {
        header.fieldSize + WireSize.int64(2, watchID)
            + WireSize.uint64(3, created ? 1 : 0) + WireSize.uint64(4, canceled ? 1 : 0)
            + WireSize.int64(5, compactRevision) + WireSize.bytes(6, cancelReason.utf8.count)
            + WireSize.uint64(7, fragment ? 1 : 0)
    }
}

extension WatchResponseHead {
    package init(header: ResponseHeader, watchID: Int64) {
        self.header = header
        self.watchID = watchID
    }
}

/// One event in wire format, as a field of a WatchResponse, ready to be copied for each watcher.
package struct EncodedEvent: Hashable, Sendable {
    /// Tag, length and content of field 11.
    package let field: [UInt8]

    /// Encodes an event.
    ///
    /// - Parameters:
    ///   - kv: The key after the event; for a delete, only key and mod_revision are set (rule W8).
    ///   - previous: The key before the event, for watchers that asked for it.
    package init(type: EventType, kv: KeyValueView, previous: KeyValueView?) {
        let kvSize = kv.bodySize
        let previousSize = previous?.bodySize ?? 0
        var body = WireSize.int64(1, Int64(type.rawValue)) + WireSize.lengthDelimited(2, kvSize)
        if previous != nil { body += WireSize.lengthDelimited(3, previousSize) }
        let size = WireSize.lengthDelimited(Self.fieldNumber, body)
        var writer = ProtoWriter(capacity: size)
        writer.append(exactly: size) { cursor in
            cursor.tag(Self.fieldNumber, .lengthDelimited)
            cursor.varint(UInt64(body))
            cursor.int64(1, Int64(type.rawValue))
            cursor.keyValue(2, kv, bodySize: kvSize)
            if let previous { cursor.keyValue(3, previous, bodySize: previousSize) }
        }
        field = writer.bytes
    }

    /// The number of the field `events` in a WatchResponse.
    private static let fieldNumber = 11
}

extension ProtoWriter {
    /// Begins a WatchResponse; add events with `appendEvent` (no closing call is needed).
    package mutating func beginWatchResponse(_ head: WatchResponseHead) {
        header(head.header)
        int64(2, head.watchID)
        bool(3, head.created)
        bool(4, head.canceled)
        int64(5, head.compactRevision)
        string(6, head.cancelReason)
        bool(7, head.fragment)
    }

    package mutating func appendEvent(_ event: EncodedEvent) {
        append(encoded: event.field)
    }
}
