// ValueReference.swift: the header of an encoded value in `log.val`.
// Belongs here: the header's layout and parsing. Never here: compression (ValueCodec.swift).
// Source: Docs.docc/Values.md. An encoded value is this header plus a delta against a base (a full value). Encoded
// values are stored as TEXT and plain values as BLOB, so SQL's `typeof` tells them apart without reading their bytes.

/// The header that precedes the delta in an encoded value.
struct ValueReference: Equatable {
    static let bytes = 26
    /// Starts every header: "encoded" and a NUL; the `sqlite3` shell stops at the NUL, and so prints only that word.
    private static let tag: UInt64 = 0x0064_6564_6f63_6e65

    /// The base's row in `value_base`: the `PackedRevision.rawValue` of the put that wrote the base.
    var base: Int64
    /// The length of the plain value.
    var size: Int
    /// The CRC-32C of the plain value.
    var checksum: UInt32
    /// The number of versions of the key that were written after the base, including this one; saturates at `.max`.
    var deltaCount: UInt16

    func write(to output: UnsafeMutableRawPointer) {
        output.storeBytes(of: Self.tag.littleEndian, as: UInt64.self)
        output.storeBytes(of: base.littleEndian, toByteOffset: 8, as: Int64.self)
        output.storeBytes(of: UInt32(size).littleEndian, toByteOffset: 16, as: UInt32.self)
        output.storeBytes(of: checksum.littleEndian, toByteOffset: 20, as: UInt32.self)
        output.storeBytes(of: deltaCount.littleEndian, toByteOffset: 24, as: UInt16.self)
    }
}

extension ValueReference {
    /// Reads the header of an encoded value; nil if it is malformed.
    init?(_ encoded: UnsafeRawBufferPointer) {
        guard let start = encoded.baseAddress else { return nil }
        var reader = ByteReader(start, count: encoded.count)
        guard reader.integer(UInt64.self) == Self.tag, let base = reader.integer(Int64.self),
            let size = reader.integer(UInt32.self), size > 0, size <= ValueCodec.bytesMax,
            let checksum = reader.integer(UInt32.self), let deltaCount = reader.integer(UInt16.self)
        else { return nil }
        self.init(base: base, size: Int(size), checksum: checksum, deltaCount: deltaCount)
    }

    static func corruption(_ reason: String) -> StorageError {
        .corrupt(file: "db", offset: 0, reason: "an encoded value \(reason)")
    }

    /// An SQL expression for `Statement.valueByteCount` that yields a plain value's length, or an encoded value itself.
    static func sizeColumn(_ column: String) -> String {
        "CASE typeof(\(column)) WHEN 'text' THEN \(column) ELSE length(\(column)) END"
    }
}

extension Statement {
    /// The decoded length of a value; the query must select either the stored value or `ValueReference.sizeColumn`.
    @inline(__always)
    func valueByteCount(_ column: Int32) -> Int {
        switch storageClass(column) {
        case .text: ValueReference(bytes(column))?.size ?? 0
        case .blob: count(column)
        case .other: Int(integer(column))
        }
    }
}
