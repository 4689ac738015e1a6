// EtcdRecords.swift: the record formats of etcd's buckets.
// Belongs here: fields and their numbers. Never here: finding records (EtcdStore), importing them.
// Source: etcd lease.proto and rpc.proto; etcd's storage/schema/bucket.go. Key-value records use `WireKeyValue`.

package import Bolt
package import Etcd

/// A lease (leasepb.Lease).
package struct EtcdLease: FieldMessage {
    package var id: Int64 = 0
    package var ttl: Int64 = 0
    package var remaining: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &ttl)
        try fields.field(3, &remaining)
    }
}

/// A raised alarm (etcdserverpb.AlarmMember).
struct EtcdAlarm: FieldMessage {
    var memberID: UInt64 = 0
    var kind: Int32 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &memberID)
        try fields.field(2, &kind)
    }
}

/// A key of etcd's bucket `key`: 8 bytes main revision, "_", 8 bytes sub revision (big-endian), "t" if a tombstone.
package struct EtcdRevision: Equatable {
    static let bytesCount = 17
    static let tombstoneMark = UInt8(ascii: "t")

    package var main: Int64
    package var sub: Int64
    package var isTombstone = false

    init(main: Int64, sub: Int64 = 0, isTombstone: Bool = false) {
        self.main = main
        self.sub = sub
        self.isTombstone = isTombstone
    }

    /// Parses a key of the bucket; nil if it is malformed.
    package init?(_ key: UnsafeRawBufferPointer) {
        guard key.count == Self.bytesCount || key.count == Self.bytesCount + 1,
            key[8] == UInt8(ascii: "_")
        else { return nil }
        main = Int64(bigEndian: key.loadUnaligned(fromByteOffset: 0, as: Int64.self))
        sub = Int64(bigEndian: key.loadUnaligned(fromByteOffset: 9, as: Int64.self))
        isTombstone = key.count == Self.bytesCount + 1
        guard main >= 0, sub >= 0, !isTombstone || key[Self.bytesCount] == Self.tombstoneMark else {
            return nil
        }
    }

    var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.bytesCount + 1)
        append(to: &bytes)
        return bytes
    }

    func append(to bytes: inout [UInt8]) {
        withUnsafeBytes(of: main.bigEndian) { bytes.append(contentsOf: $0) }
        bytes.append(UInt8(ascii: "_"))
        withUnsafeBytes(of: sub.bigEndian) { bytes.append(contentsOf: $0) }
        if isTombstone { bytes.append(Self.tombstoneMark) }
    }
}

/// The big-endian unsigned counters in etcd's buckets `meta` and `auth`.
package enum EtcdNumber {
    /// Far above any real counter value, and far enough below overflow to keep incrementing.
    private static let max: UInt64 = 1 << 62

    /// Parses a counter; nil if it is malformed or above `max`.
    package static func read(_ bytes: UnsafeRawBufferPointer) -> UInt64? {
        guard bytes.count == 8 else { return nil }
        let number = UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self))
        return number <= max ? number : nil
    }

    static func bytes(_ value: UInt64) -> [UInt8] {
        withUnsafeBytes(of: value.bigEndian) { Array($0) }
    }
}

extension BoltCursor {
    /// Decodes the value under the cursor; `what` names it in the error message.
    package func message<Message: WireDecodable>(_ what: String) throws(BoltError) -> Message {
        do throws(WireError) {
            return try Message(decoding: Array(value))
        } catch {
            throw .corrupt(page: pageNumber, reason: "\(what): \(error)")
        }
    }
}
