// KVRequests.swift: the requests of the KV service, except Txn.
// Belongs here: fields and their numbers. Never here: validation (the services).
// Source: etcd rpc.proto.

/// Reads keys (etcd rpc.proto, RangeRequest).
package struct RangeRequest: WireMessage, Hashable {
    /// The sort direction; unknown values are preserved (rule R12).
    package struct SortOrder: RawRepresentable, Hashable, Sendable {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let none = SortOrder(rawValue: 0)
        package static let ascend = SortOrder(rawValue: 1)
        package static let descend = SortOrder(rawValue: 2)

        package var isKnown: Bool { (0...2).contains(rawValue) }
    }

    /// The sort key; unknown values are preserved (rule R12).
    package struct SortTarget: RawRepresentable, Hashable, Sendable {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let key = SortTarget(rawValue: 0)
        package static let version = SortTarget(rawValue: 1)
        package static let create = SortTarget(rawValue: 2)
        package static let mod = SortTarget(rawValue: 3)
        package static let value = SortTarget(rawValue: 4)
    }

    package var key = Bytes()
    package var rangeEnd = Bytes()
    package var limit: Int64 = 0
    package var revision: Int64 = 0
    package var sortOrder = SortOrder.none
    package var sortTarget = SortTarget.key
    package var serializable = false
    package var keysOnly = false
    package var countOnly = false
    package var minModRevision: Int64 = 0
    package var maxModRevision: Int64 = 0
    package var minCreateRevision: Int64 = 0
    package var maxCreateRevision: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: key = try reader.bytes(field)
            case 2: rangeEnd = try reader.bytes(field)
            case 3: limit = try reader.int64(field)
            case 4: revision = try reader.int64(field)
            case 5: sortOrder = SortOrder(rawValue: try reader.int32(field))
            case 6: sortTarget = SortTarget(rawValue: try reader.int32(field))
            case 7: serializable = try reader.bool(field)
            case 8: keysOnly = try reader.bool(field)
            case 9: countOnly = try reader.bool(field)
            case 10: minModRevision = try reader.int64(field)
            case 11: maxModRevision = try reader.int64(field)
            case 12: minCreateRevision = try reader.int64(field)
            case 13: maxCreateRevision = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.bytes(1, key)
        writer.bytes(2, rangeEnd)
        writer.int64(3, limit)
        writer.int64(4, revision)
        writer.int32(5, sortOrder.rawValue)
        writer.int32(6, sortTarget.rawValue)
        writer.bool(7, serializable)
        writer.bool(8, keysOnly)
        writer.bool(9, countOnly)
        writer.int64(10, minModRevision)
        writer.int64(11, maxModRevision)
        writer.int64(12, minCreateRevision)
        writer.int64(13, maxCreateRevision)
    }
}

/// Writes one key (etcd rpc.proto, PutRequest).
package struct PutRequest: WireMessage, Hashable {
    package var key = Bytes()
    package var value = Bytes()
    package var lease: Int64 = 0
    package var prevKV = false
    package var ignoreValue = false
    package var ignoreLease = false

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: key = try reader.bytes(field)
            case 2: value = try reader.bytes(field)
            case 3: lease = try reader.int64(field)
            case 4: prevKV = try reader.bool(field)
            case 5: ignoreValue = try reader.bool(field)
            case 6: ignoreLease = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.bytes(1, key)
        writer.bytes(2, value)
        writer.int64(3, lease)
        writer.bool(4, prevKV)
        writer.bool(5, ignoreValue)
        writer.bool(6, ignoreLease)
    }
}

/// Deletes keys (etcd rpc.proto, DeleteRangeRequest).
package struct DeleteRangeRequest: WireMessage, Hashable {
    package var key = Bytes()
    package var rangeEnd = Bytes()
    package var prevKV = false

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: key = try reader.bytes(field)
            case 2: rangeEnd = try reader.bytes(field)
            case 3: prevKV = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.bytes(1, key)
        writer.bytes(2, rangeEnd)
        writer.bool(3, prevKV)
    }
}

/// Discards the history before a revision (etcd rpc.proto, CompactionRequest).
package struct CompactionRequest: WireMessage, Hashable {
    package var revision: Int64 = 0
    package var physical = false

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: revision = try reader.int64(field)
            case 2: physical = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.int64(1, revision)
        writer.bool(2, physical)
    }
}
