// LeaseRequests.swift: the requests of the Lease service.
// Belongs here: fields and their numbers. Never here: limits of a TTL (rule L1, the Lease service).
// Source: etcd rpc.proto.

/// Creates a lease (etcd rpc.proto, LeaseGrantRequest).
package struct LeaseGrantRequest: FieldMessage, Hashable {
    /// The requested time to live in seconds.
    package var ttl: Int64 = 0
    /// The requested lease ID; 0 lets the server choose.
    package var id: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &ttl)
        try fields.field(2, &id)
    }
}

/// Revokes a lease (etcd rpc.proto, LeaseRevokeRequest).
package struct LeaseRevokeRequest: FieldMessage, Hashable {
    package var id: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
    }
}

/// Renews a lease (etcd rpc.proto, LeaseKeepAliveRequest).
package struct LeaseKeepAliveRequest: FieldMessage, Hashable {
    package var id: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
    }
}

/// Asks how long a lease has left (etcd rpc.proto, LeaseTimeToLiveRequest).
package struct LeaseTimeToLiveRequest: FieldMessage, Hashable {
    package var id: Int64 = 0
    package var keys = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &keys)
    }
}

/// Lists the leases (etcd rpc.proto, LeaseLeasesRequest).
package struct LeaseLeasesRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}
