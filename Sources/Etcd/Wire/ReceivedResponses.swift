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

package struct ReceivedTxnResponse: FieldMessage {
    package var header = ResponseHeader.empty
    package var succeeded = false
    package var operations: [Operation] = []

    package static var empty: Self { Self() }

    /// The result of one operation; `kvs` is empty unless the operation was a range.
    package struct Operation: FieldMessage {
        package var kvs: [WireKeyValue] = []

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(
            _ fields: inout Fields
        ) throws(Fields.Failure) {
            // Decoded into a local, so that a repeated range replaces the previous one. Encoding omits `kvs`.
            var range: ReceivedRangeResponse?
            try fields.field(1, &range)
            if let range { kvs = range.kvs }
        }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &header)
        try fields.field(2, &succeeded)
        try fields.field(3, &operations)
    }
}

package struct ReceivedWatchResponse: FieldMessage {
    package var header = ResponseHeader.empty
    package var isCanceled = false
    package var compactRevision: Int64 = 0
    package var cancelReason = ""
    package var events: [Event] = []

    package static var empty: Self { Self() }

    package struct Event: FieldMessage {
        private var type: Int32 = 0
        package var kv = WireKeyValue()
        package var isDelete: Bool { type == EventType.delete.rawValue }

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(
            _ fields: inout Fields
        ) throws(Fields.Failure) {
            try fields.field(1, &type)
            try fields.field(2, &kv)
        }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &header)
        try fields.field(4, &isCanceled)
        try fields.field(5, &compactRevision)
        try fields.field(6, &cancelReason)
        try fields.field(11, &events)
    }
}

/// What a client needs of an AuthenticateResponse.
package struct LoginToken: FieldMessage {
    package var token = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &token)
    }
}
