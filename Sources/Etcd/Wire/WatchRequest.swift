// WatchRequest.swift: the messages that a client sends on a watch stream.
// Belongs here: fields and their numbers. Never here: the state of watches (the Watch service).
// Source: etcd rpc.proto, WatchRequest and the messages inside it.

/// One message of a watch stream (etcd rpc.proto, WatchRequest).
package enum WatchRequest: WireMessage, Hashable {
    /// No case of the oneof was set; etcd ignores such a message.
    case none
    case create(WatchCreateRequest)
    case cancel(WatchCancelRequest)
    case progress

    package static var empty: Self { .none }

    /// As in any protobuf oneof, a case that occurs again is merged, and a different case replaces the previous one.
    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1:
                var request = WatchCreateRequest()
                if case .create(let previous) = self { request = previous }
                self = .none  // lets the arrays in `request` grow in place, without a copy
                try reader.message(field, into: &request)
                self = .create(request)
            case 2:
                var request = WatchCancelRequest()
                if case .cancel(let previous) = self { request = previous }
                try reader.message(field, into: &request)
                self = .cancel(request)
            case 3:
                var request = WatchProgressRequest()
                try reader.message(field, into: &request)
                self = .progress
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        switch self {
        case .none: break
        case .create(let request): writer.message(1, request)
        case .cancel(let request): writer.message(2, request)
        case .progress: writer.message(3, WatchProgressRequest())
        }
    }
}

/// Creates a watch (etcd rpc.proto, WatchCreateRequest).
package struct WatchCreateRequest: WireMessage, Hashable {
    /// A value of `filters`; unknown values are preserved here and ignored later (rule W9).
    package static let filterNoPut: Int32 = 0
    package static let filterNoDelete: Int32 = 1

    package var key = Bytes()
    package var rangeEnd = Bytes()
    package var startRevision: Int64 = 0
    package var progressNotify = false
    package var filters: [Int32] = []
    package var prevKV = false
    package var watchID: Int64 = 0
    package var fragment = false

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: key = try reader.bytes(field)
            case 2: rangeEnd = try reader.bytes(field)
            case 3: startRevision = try reader.int64(field)
            case 4: progressNotify = try reader.bool(field)
            case 5: try reader.int32s(field, into: &filters)
            case 6: prevKV = try reader.bool(field)
            case 7: watchID = try reader.int64(field)
            case 8: fragment = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.bytes(1, key)
        writer.bytes(2, rangeEnd)
        writer.int64(3, startRevision)
        writer.bool(4, progressNotify)
        writer.int32s(5, filters)
        writer.bool(6, prevKV)
        writer.int64(7, watchID)
        writer.bool(8, fragment)
    }
}

/// Cancels a watch (etcd rpc.proto, WatchCancelRequest).
package struct WatchCancelRequest: WireMessage, Hashable {
    package var watchID: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: watchID = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.int64(1, watchID)
    }
}

/// Requests a progress notification for the stream (etcd rpc.proto, WatchProgressRequest).
package struct WatchProgressRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}
