// ContentHash.swift: computes the expected HashKV of a set of live keys, independently of the server.
// Belongs here: record encoding, CRC-32C. Never here: reading a store (World/), the server's hashing code.
// Source: Rules.md M6; the record layout of etcd's snapshot files.

/// A checksum over live keys, which must be added in the order of their latest changes.
struct ContentHash {
    private var remainder = UInt32.max

    /// Starts the checksum with `key`, the name of the bbolt bucket in which etcd stores its revisions.
    init() { add(Array("key".utf8)) }

    var value: UInt32 { ~remainder }

    /// Adds a key; `order` is the subrevision of its latest change, counted from 0.
    mutating func add(_ item: KeyValue, order: Int64) {
        add(Self.bigEndian(item.modRevision))
        add([UInt8(ascii: "_")])
        add(Self.bigEndian(order))
        add(Self.bytes(1, item.key))
        add(Self.number(2, item.createRevision))
        add(Self.number(3, item.modRevision))
        add(Self.number(4, item.version))
        add(Self.bytes(5, item.value))
        add(Self.number(6, item.lease))
    }

    private mutating func add(_ bytes: [UInt8]) {
        for byte in bytes {
            remainder ^= UInt32(byte)
            for _ in 0..<8 {
                let isOdd = remainder & 1 == 1
                remainder >>= 1
                if isOdd { remainder ^= 0x82f6_3b78 }
            }
        }
    }

    private static func bigEndian(_ number: Int64) -> [UInt8] {
        (0..<8).reversed().map { UInt8(truncatingIfNeeded: number >> ($0 * 8)) }
    }

    // Protobuf omits fields that are zero or empty.
    private static func number(_ field: UInt64, _ value: Int64) -> [UInt8] {
        value == 0 ? [] : varint(field << 3) + varint(UInt64(bitPattern: value))
    }

    private static func bytes(_ field: UInt64, _ value: [UInt8]) -> [UInt8] {
        value.isEmpty ? [] : varint(field << 3 | 2) + varint(UInt64(value.count)) + value
    }

    private static func varint(_ number: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        var rest = number
        while rest > 127 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 128)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
        return bytes
    }
}
