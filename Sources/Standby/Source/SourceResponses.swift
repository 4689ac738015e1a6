// SourceResponses.swift: the responses of a source that only a standby decodes.
// Belongs here: fields, and what a status implies. Never here: calls (SourceClient.swift).
// Source: etcd rpc.proto. The list of leases has its own loop, because it exceeds the limit of a request.

internal import Etcd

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

extension StatusResponse {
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
}
