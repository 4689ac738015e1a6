// MaintenanceRequests.swift: the requests of the Maintenance and the gRPC health service.
// Belongs here: fields and their numbers. Never here: what the calls do.
// Source: etcd rpc.proto; gRPC's health.proto.

/// The kind of an alarm; unknown values are preserved.
package struct AlarmType: OpenEnum {
    package let rawValue: Int32

    package init(rawValue: Int32) { self.rawValue = rawValue }

    package static let none = AlarmType(rawValue: 0)
    package static let noSpace = AlarmType(rawValue: 1)
    package static let corrupt = AlarmType(rawValue: 2)
}

/// Lists, raises or clears alarms (etcd rpc.proto, AlarmRequest).
package struct AlarmRequest: FieldMessage, Hashable {
    /// Unknown values are preserved.
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let get = Action(rawValue: 0)
        package static let activate = Action(rawValue: 1)
        package static let deactivate = Action(rawValue: 2)
    }

    package var action = Action.get
    package var memberID: UInt64 = 0
    package var alarm = AlarmType.none

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &action)
        try fields.field(2, &memberID)
        try fields.field(3, &alarm)
    }
}

/// Requests the status of the receiving member (etcd rpc.proto, StatusRequest).
package struct StatusRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

/// Requests that free pages be reclaimed (etcd rpc.proto, DefragmentRequest).
package struct DefragmentRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

/// Asks for a hash over the whole backend (etcd rpc.proto, HashRequest).
package struct HashRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

/// Asks for the whole store as a file (etcd rpc.proto, SnapshotRequest).
package struct SnapshotRequest: FieldMessage, Hashable {
    /// Requests a SQLite file regardless of the server's snapshot format; a Martlet extension that etcd ignores.
    package var wantsSQLite = false
    /// Requests etcd's format in the same way; only a standby sets it.
    package var wantsEtcd = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(20_000, &wantsSQLite)
        try fields.field(20_001, &wantsEtcd)
    }
}

/// Asks for a hash over the history up to a revision (etcd rpc.proto, HashKVRequest).
package struct HashKVRequest: FieldMessage, Hashable {
    package var revision: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &revision)
    }
}

/// Transfers leadership to another member (etcd rpc.proto, MoveLeaderRequest).
package struct MoveLeaderRequest: FieldMessage, Hashable {
    package var targetID: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &targetID)
    }
}

/// Prepares the cluster for an older version (etcd rpc.proto, DowngradeRequest).
package struct DowngradeRequest: FieldMessage, Hashable {
    /// Unknown values are preserved.
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let validate = Action(rawValue: 0)
        package static let enable = Action(rawValue: 1)
        package static let cancel = Action(rawValue: 2)
    }

    package var action = Action.validate
    package var version = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &action)
        try fields.field(2, &version)
    }
}

/// Asks whether a service is serving (grpc health.proto, HealthCheckRequest).
package struct HealthCheckRequest: FieldMessage, Hashable {
    /// The service's name; empty means the whole server.
    package var service = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &service)
    }
}

/// The request of `martletpb.Status/Report`.
package struct ReportRequest: FieldMessage {
    /// Whether the receiving member's own report has all of its events, instead of the recent ones.
    package var hasAllEvents = false
    /// Whether that report lists the certificates that are connected to it.
    package var hasClients = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &hasAllEvents)
        try fields.field(2, &hasClients)
    }
}
