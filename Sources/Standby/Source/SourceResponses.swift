// SourceResponses.swift: the responses of a source that only a standby decodes.
// Belongs here: fields. Never here: calls (SourceClient.swift).
// Source: etcd rpc.proto. Lists of events and leases have their own loops, because they exceed the limit of a request.

internal import Etcd

struct SourceEvents: WireDecodable {
    var header = ResponseHeader.empty
    var isCanceled = false
    var compactRevision: Int64 = 0
    var cancelReason = ""
    var events: [ReceivedWatchResponse.Event] = []

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, into: &header)
            case 4: isCanceled = try reader.bool(field)
            case 5: compactRevision = try reader.int64(field)
            case 6: cancelReason = try reader.string(field)
            case 11:
                events.append(.empty)
                try reader.message(field, into: &events[events.count - 1])
            default: try reader.skip(field)
            }
        }
    }
}

struct SourceLeaseList: WireDecodable {
    var ids: [Int64] = []

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            guard field.number == 2 else {
                try reader.skip(field)
                continue
            }
            // A LeaseStatus has the same single field.
            var lease = LeaseRevokeRequest.empty
            try reader.message(field, into: &lease)
            ids.append(lease.id)
        }
    }
}

/// The response to a query of a lease; that to a grant or a renewal has the whole TTL in `remaining`.
struct SourceLease: WireDecodable {
    var id: Int64 = 0
    /// In seconds, rounded down.
    var remaining: Int64 = 0
    /// 0 if the lease does not exist.
    var granted: Int64 = 0
    var keyCount = 0

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            if field.number == 5 { keyCount += 1 }
            switch field.number {
            case 2: id = try reader.int64(field)
            case 3: remaining = try reader.int64(field)
            case 4: granted = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }
}

struct SourceMembers: FieldMessage {
    var header = ResponseHeader.empty
    var members: [WireMember] = []

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &header)
        try fields.field(2, &members)
    }
}

struct SourceAuthStatus: FieldMessage {
    var isEnabled = false
    var revision: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &isEnabled)
        try fields.field(3, &revision)
    }
}

/// A list of users or of roles.
struct SourceNames: FieldMessage {
    var names: [Bytes] = []

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &names)
    }
}

struct SourceStatus: FieldMessage {
    /// Includes a line for each alarm, in protobuf's text format: "memberID:1 alarm:CORRUPT".
    private var errors: [String] = []
    private var version = ""
    var databaseBytes: Int64 = 0
    var raftIndex: UInt64 = 0
    /// 0 before etcd 3.6.
    var quotaBytes: Int64 = 0

    static var empty: Self { Self() }

    /// The version of the member; zeros if it is unknown.
    var release: (Int, Int, Int) {
        let numbers = version.split { !$0.isNumber }.prefix(3).compactMap { Int($0) }
        return numbers.count == 3 ? (numbers[0], numbers[1], numbers[2]) : (0, 0, 0)
    }

    /// Whether the member renews a lease for anybody; `checkLeaseRenew` came with 3.4.42, 3.5.28 and 3.6.9.
    var renewsWithoutPermission: Bool {
        [(4, 42), (5, 28), (6, 9)].contains { minor, patch in
            release >= (3, minor, 0) && release < (3, minor, patch)
        }
    }

    var alarms: [AlarmMember] {
        errors.compactMap { line in
            // The spacing differs between releases of etcd.
            let words = line.split { $0 == ":" || $0.isWhitespace }
            func value(_ name: String) -> Substring {
                zip(words, words.dropFirst()).first { $0.0 == name }?.1 ?? ""
            }
            return [AlarmType.noSpace, .corrupt].first { $0.name == value("alarm") }.map {
                AlarmMember(memberID: UInt64(value("memberID")) ?? 0, alarm: $0)
            }
        }
    }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &version)
        try fields.field(3, &databaseBytes)
        try fields.field(5, &raftIndex)
        try fields.field(8, &errors)
        try fields.field(12, &quotaBytes)
    }
}
