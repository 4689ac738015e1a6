// ReceivedResponses.swift: the responses that members and commands decode when they act as clients.
// Belongs here: only the fields that are used. Never here: encoding them (the Responses files).
// Source: etcd rpc.proto and kv.proto.

/// Any response, of which only the header is decoded.
package struct ReceivedHeaderResponse: FieldMessage {
    package var header = ResponseHeader.empty

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &header)
    }
}

package struct ReceivedRangeResponse: FieldMessage {
    package var header = ResponseHeader.empty
    package var kvs: [WireKeyValue] = []
    package var count: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &header)
        try fields.field(2, &kvs)
        try fields.field(4, &count)
    }
}

package struct ReceivedLeaseGrantResponse: FieldMessage {
    package var id: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &id)
    }
}

package struct ReceivedTxnResponse: WireDecodable {
    package var header = ResponseHeader.empty
    package var succeeded = false
    package var operations: [Operation] = []

    package static var empty: Self { Self() }

    /// The result of one operation; `kvs` is empty unless the operation was a range.
    package struct Operation: WireDecodable {
        package var kvs: [WireKeyValue] = []

        package static var empty: Self { Self() }

        package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
            while let field = try reader.nextField() {
                switch field.number {
                case 1:
                    var range = ReceivedRangeResponse()
                    try reader.message(field, into: &range)
                    kvs = range.kvs
                default: try reader.skip(field)
                }
            }
        }
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, into: &header)
            case 2: succeeded = try reader.bool(field)
            case 3: try reader.messages(field, into: &operations)
            default: try reader.skip(field)
            }
        }
    }
}

package struct ReceivedWatchResponse: WireDecodable {
    package var header = ResponseHeader.empty
    package var isCanceled = false
    package var compactRevision: Int64 = 0
    package var cancelReason = ""
    package var events: [Event] = []

    package static var empty: Self { Self() }

    package struct Event: WireDecodable {
        package var isDelete = false
        package var kv = WireKeyValue()

        package static var empty: Self { Self() }

        package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
            while let field = try reader.nextField() {
                switch field.number {
                case 1: isDelete = try reader.int32(field) == EventType.delete.rawValue
                case 2: try reader.message(field, into: &kv)
                default: try reader.skip(field)
                }
            }
        }
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, into: &header)
            case 4: isCanceled = try reader.bool(field)
            case 5: compactRevision = try reader.int64(field)
            case 6: cancelReason = try reader.string(field)
            case 11: try reader.messages(field, into: &events)
            default: try reader.skip(field)
            }
        }
    }
}
