// StatusResponse+Decoding.swift: client-side decoding of a member's status.
// Belongs here: field numbers. Never here: encoding (MaintenanceResponses.swift).
// Source: etcd rpc.proto.

extension StatusResponse: WireDecodable {
    package static var empty: Self { Self(header: .empty) }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, into: &header)
            case 2: version = try reader.string(field)
            case 3: dbSize = try reader.int64(field)
            case 4: leader = try reader.uint64(field)
            case 5: raftIndex = try reader.uint64(field)
            case 6: raftTerm = try reader.uint64(field)
            case 7: raftAppliedIndex = try reader.uint64(field)
            case 8: errors.append(try reader.string(field))
            case 9: dbSizeInUse = try reader.int64(field)
            case 10: isLearner = try reader.bool(field)
            case 11: storageVersion = try reader.string(field)
            case 12: dbSizeQuota = try reader.int64(field)
            case 13: try reader.message(field, intoOptional: &downgradeInfo)
            default: try reader.skip(field)
            }
        }
    }
}

extension StatusResponse.DowngradeInfo: FieldMessage {
    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &enabled)
        try fields.field(2, &targetVersion)
    }
}
