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

struct SourceLease: FieldMessage {
    var id: Int64 = 0
    /// In seconds, rounded down.
    var remaining: Int64 = 0
    /// 0 if the lease does not exist.
    var granted: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &id)
        try fields.field(3, &remaining)
        try fields.field(4, &granted)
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
    /// 0 before etcd 3.6.
    var quotaBytes: Int64 = 0

    static var empty: Self { Self() }

    /// The major and minor version of the member; zeros if it is unknown.
    var release: (Int, Int) {
        let numbers = version.split(separator: ".").prefix(2).compactMap { Int($0) }
        return numbers.count == 2 ? (numbers[0], numbers[1]) : (0, 0)
    }

    var hasCorruptAlarm: Bool {
        errors.contains { line in
            // The spacing differs between releases of etcd.
            let words = line.split { $0 == ":" || $0.isWhitespace }
            return zip(words, words.dropFirst()).contains { $0 == "alarm" && $1 == "CORRUPT" }
        }
    }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &version)
        try fields.field(8, &errors)
        try fields.field(12, &quotaBytes)
    }
}
