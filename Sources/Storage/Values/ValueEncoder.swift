// ValueEncoder.swift: decides how a value is stored: plain, as a new base, or as a delta against its key's base.
// Belongs here: that choice. Never here: compression (ValueCodec.swift), the row in `log` (KeyWriter.swift).
// Source: Docs.docc/Values.md. A base is a full value against which later versions of its key are stored as deltas.
// Only the leader encodes, and followers receive the resulting pages, so members may have different LZ4 versions.

internal import CChecksum
internal import Glibc

/// Encodes values inside the writer's open transaction.
final class ValueEncoder {
    let bases: BaseTable
    let decoder: ValueDecoder
    /// Smaller values stay plain.
    let bytesMin: Int
    /// Whether the storage format supports encoded values.
    var isEnabled: Bool
    /// The number of values that were stored as new bases.
    private(set) var baseCount = 0
    private var codec = ValueCodec()
    private var buffer = ValueBuffer()

    init(connection: Connection, bytesMin: Int) throws(StorageError) {
        precondition(bytesMin > 0, "an empty value cannot be encoded")
        bases = BaseTable(connection: connection)
        decoder = ValueDecoder(connection: connection)
        self.bytesMin = bytesMin
        isEnabled = try FormatTable(connection: connection).state().target >= .encodedValues
    }

    @inline(__always)
    func accepts(_ value: UnsafeRawBufferPointer, isPrepared: Bool = false) -> Bool {
        isEnabled && value.count >= bytesMin && (isPrepared || !ValueCodec.looksRandom(value))
    }

    /// Encodes a value for the column `log.val`, storing it as a new base if needed; valid until the next call.
    ///
    /// - Parameters:
    ///   - revision: the `PackedRevision.rawValue` of the put.
    ///   - former: the header of the key's previous version, if that is encoded.
    ///   - prepared: the same value, already compressed; it saves time, and does not change the result.
    func encode(
        _ value: UnsafeRawBufferPointer, at revision: Int64, after former: ValueReference?,
        prepared: PreparedBase? = nil
    ) throws(StorageError) -> UnsafeRawBufferPointer {
        let output = buffer.reserve(ValueReference.bytes + value.count)
        let body = output + ValueReference.bytes
        var reference = ValueReference(
            base: revision, size: value.count,
            checksum: prepared?.checksum ?? martlet_crc32c(0, value.baseAddress, value.count),
            deltaCount: 0)
        var count = ValueReference.bytes
        if let former, let delta = try delta(of: value, after: former, to: body) {
            reference.base = former.base
            reference.deltaCount = min(former.deltaCount, .max - 1) + 1
            count += delta
        } else if let prepared {
            try prepared.block.withUnsafeBufferPointer { (block) throws(StorageError) in
                try bases.insert(revision, size: value.count, data: UnsafeRawBufferPointer(block))
            }
        } else {
            let compressed = PreparedBase.compress(value, to: body)
            let data = compressed.map { UnsafeRawBufferPointer(start: body, count: $0) } ?? value
            try bases.insert(revision, size: value.count, data: data)
        }
        if reference.deltaCount == 0 { baseCount += 1 }
        reference.write(to: output)
        return UnsafeRawBufferPointer(start: output, count: count)
    }

    /// Writes the delta against the former version's base; returns its length, or nil if a new base is cheaper.
    private func delta(
        of value: UnsafeRawBufferPointer, after former: ValueReference,
        to output: UnsafeMutableRawPointer
    ) throws(StorageError) -> Int? {
        // Every read also decodes the base, so the base must not be much larger than the value.
        guard former.size <= 2 * value.count else { return nil }
        let base = try decoder.base(former.base)
        guard base.bytes.count <= 2 * value.count else { return nil }
        if let old = base.bytes.baseAddress, let new = value.baseAddress,
            base.bytes.count == value.count, memcmp(old, new, value.count) == 0
        {
            return 0
        }
        // A delta may take 1/`share` of the base's stored size, from 1/2 down to 1/16. The limit tightens as the base
        // collects deltas: a key that changed often will likely change again, and a new base shrinks its future deltas.
        let share = min(max((Int(former.deltaCount) + 1) / 2, 2), 16)
        return codec.delta(
            of: value, against: base.bytes, to: output, capacity: base.storedByteCount / share)
    }
}
