// KeyValueView.swift: a borrowed key-value pair and its encoding.
// Belongs here: mvccpb.KeyValue and mvccpb.Event. Never here: where the bytes are kept.
// Source: etcd kv.proto; records under HashKV: Rules.md M6.

/// One version of a key, with borrowed bytes (etcd kv.proto, KeyValue).
///
/// Valid only as long as the memory behind `key` and `value`, which is usually the current row of a query.
package struct KeyValueView {
    package var key: UnsafeRawBufferPointer
    package var createRevision: Int64
    package var modRevision: Int64
    package var version: Int64
    package var value: UnsafeRawBufferPointer
    package var lease: Int64

    package init(
        key: UnsafeRawBufferPointer, createRevision: Int64, modRevision: Int64, version: Int64,
        value: UnsafeRawBufferPointer, lease: Int64
    ) {
        self.key = key
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.value = value
        self.lease = lease
    }

    /// The encoded size without tag and length prefix.
    @inline(__always)
    package var bodySize: Int {
        WireSize.bytes(1, key.count) + WireSize.int64(2, createRevision)
            + WireSize.int64(3, modRevision) + WireSize.int64(4, version)
            + WireSize.bytes(5, value.count) + WireSize.int64(6, lease)
    }

    /// The encoded size including tag and length prefix.
    @inline(__always)
    package func fieldSize(_ field: Int) -> Int {
        WireSize.lengthDelimited(field, bodySize)
    }
}

/// The kind of a watch event (etcd kv.proto, Event.EventType).
package enum EventType: Int32, Sendable {
    case put = 0
    case delete = 1
}

extension WireCursor {
    /// Writes the fields of a KeyValue, which take `kv.bodySize` bytes.
    @inline(__always)
    package mutating func keyValueBody(_ kv: KeyValueView) {
        bytes(1, kv.key)
        int64(2, kv.createRevision)
        int64(3, kv.modRevision)
        int64(4, kv.version)
        bytes(5, kv.value)
        int64(6, kv.lease)
    }

    @inline(__always)
    package mutating func keyValue(_ field: Int, _ kv: KeyValueView, bodySize: Int) {
        tag(field, .lengthDelimited)
        varint(UInt64(bodySize))
        keyValueBody(kv)
    }
}

extension ProtoWriter {
    @inline(__always)
    package mutating func keyValue(_ field: Int, _ kv: KeyValueView) {
        let bodySize = kv.bodySize
        append(exactly: WireSize.lengthDelimited(field, bodySize)) { cursor in
            cursor.keyValue(field, kv, bodySize: bodySize)
        }
    }

    /// Appends a KeyValue without tag and length prefix: the record that HashKV hashes.
    package mutating func keyValueRecord(_ kv: KeyValueView) {
        append(exactly: kv.bodySize) { $0.keyValueBody(kv) }
    }

    /// Appends the record of a deletion, in which only the key is set.
    package mutating func tombstoneRecord(key: UnsafeRawBufferPointer) {
        bytes(1, key)
    }
}
