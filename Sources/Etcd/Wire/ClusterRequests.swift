// ClusterRequests.swift: the requests of the Cluster service.
// Belongs here: fields and their numbers. Never here: whether a membership change is allowed.
// Source: etcd rpc.proto.

package struct MemberListRequest: FieldMessage, Hashable {
    /// Whether to confirm the list with a quorum; clients older than 3.5 do not send this field.
    package var linearizable = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &linearizable)
    }
}

package struct MemberAddRequest: FieldMessage, Hashable {
    package var peerURLs: [String] = []
    package var isLearner = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &peerURLs)
        try fields.field(2, &isLearner)
    }
}

package struct MemberRemoveRequest: FieldMessage, Hashable {
    package var id: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
    }
}

package struct MemberUpdateRequest: FieldMessage, Hashable {
    package var id: UInt64 = 0
    package var peerURLs: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &peerURLs)
    }
}

package struct MemberPromoteRequest: FieldMessage, Hashable {
    package var id: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
    }
}
