// CoordinationMessages.swift: the requests and responses of the Lock and Election services.
// Belongs here: fields and their numbers. Never here: lock and election logic (Services/Coordination).
// Source: etcd v3lock.proto and v3election.proto.

/// Waits for a lock and takes it (etcd v3lock.proto, LockRequest).
package struct LockRequest: FieldMessage, Hashable {
    package var name = Bytes()
    package var lease: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &lease)
    }
}

/// Releases a lock (etcd v3lock.proto, UnlockRequest).
package struct UnlockRequest: FieldMessage, Hashable {
    package var key = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &key)
    }
}

/// Waits to be elected (etcd v3election.proto, CampaignRequest).
package struct CampaignRequest: FieldMessage, Hashable {
    package var name = Bytes()
    package var lease: Int64 = 0
    package var value = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &lease)
        try fields.field(3, &value)
    }
}

/// The proof of leadership in an election (etcd v3election.proto, LeaderKey).
package struct LeaderKey: FieldMessage, Hashable {
    package var name = Bytes()
    package var key = Bytes()
    /// The key's create revision.
    package var revision: Int64 = 0
    package var lease: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &key)
        try fields.field(3, &revision)
        try fields.field(4, &lease)
    }
}

/// The request of both Leader and Observe (etcd v3election.proto, LeaderRequest).
package struct LeaderRequest: FieldMessage, Hashable {
    package var name = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
    }
}

package struct ResignRequest: FieldMessage, Hashable {
    package var leader: LeaderKey?

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &leader)
    }
}

/// Updates the leader's value without a new election (etcd v3election.proto, ProclaimRequest).
package struct ProclaimRequest: FieldMessage, Hashable {
    package var leader: LeaderKey?
    package var value = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &leader)
        try fields.field(2, &value)
    }
}

extension ProtoWriter {
    package mutating func lockResponse(_ header: ResponseHeader, key: Bytes) {
        self.header(header)
        bytes(2, key)
    }

    package mutating func campaignResponse(_ header: ResponseHeader, leader: LeaderKey) {
        self.header(header)
        message(2, leader)
    }

    package mutating func leaderResponse(_ header: ResponseHeader, _ kv: WireKeyValue) {
        self.header(header)
        kv.withView { keyValue(2, $0) }
    }
}
