// ChangeHasher.swift: the bytes of one change that HashKV hashes.
// Belongs here: the record's key and value as etcd stores them. Never here: which changes count (HashOperation,
// Storage's CompactionHash).
// Source: the record layout of etcd's snapshot files (key: 8 bytes main, "_", 8 bytes sub).

internal import Etcd
package import Storage

/// Adds changes to a checksum as etcd's HashKV does; confined to the thread of its owner.
package final class ChangeHasher {
    private var record = ProtoWriter(capacity: 4096)

    package init() {}

    /// Adds one change to the checksum; `value` is ignored for a deletion.
    package func add(
        _ checksum: inout RunningChecksum, _ key: UnsafeRawBufferPointer, _ change: KeyRecord,
        _ value: UnsafeRawBufferPointer
    ) {
        record.removeAll()
        if change.isLive {
            record.keyValueRecord(KeyValueView(key: key, record: change, value: value))
        } else {
            record.tombstoneRecord(key: key)
        }
        let revision = change.revision
        var name: [UInt8] = []
        name.reserveCapacity(18)
        withUnsafeBytes(of: revision.main.bigEndian) { name.append(contentsOf: $0) }
        name.append(UInt8(ascii: "_"))
        withUnsafeBytes(of: revision.sub.bigEndian) { name.append(contentsOf: $0) }
        if !change.isLive { name.append(UInt8(ascii: "t")) }
        name.withUnsafeBytes { checksum.add($0) }
        record.bytes.withUnsafeBytes { checksum.add($0) }
    }
}
