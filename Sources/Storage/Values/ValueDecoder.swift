// ValueDecoder.swift: turns a stored value into the bytes that were written.
// Belongs here: reading the base, and verifying the result. Never here: compression (ValueCodec.swift).
// Invariant: a decoded value is returned only if it has the length and the checksum of the one that was written.

internal import CChecksum

/// Decodes values on one connection; a result is valid until the next call.
///
/// A stored value is either plain or encoded as a delta against a base, which is a full value in `value_base`.
final class ValueDecoder {
    private let selectBase: Statement
    private var baseBuffer = ValueBuffer()
    private var valueBuffer = ValueBuffer()
    /// The base in `baseBuffer`; cached because consecutive versions of a key usually share a base.
    private var loaded: (revision: Int64, base: Base)?

    struct Base {
        let bytes: UnsafeRawBufferPointer
        /// The base's stored, possibly compressed, length.
        let storedByteCount: Int
    }

    init(connection: Connection) {
        selectBase = connection.statement("SELECT size, data FROM value_base WHERE rev = ?")
    }

    /// The value in a column of the current row; a plain one is not copied, and NULL is empty.
    @inline(__always)
    func value(_ row: Statement, _ column: Int32) throws(StorageError) -> UnsafeRawBufferPointer {
        guard row.storageClass(column) == .text else { return row.bytes(column) }
        return try decode(row.bytes(column))
    }

    func decode(_ encoded: UnsafeRawBufferPointer) throws(StorageError) -> UnsafeRawBufferPointer {
        guard let reference = ValueReference(encoded) else {
            throw ValueReference.corruption("has a malformed header")
        }
        var value = try base(reference.base).bytes
        if encoded.count > ValueReference.bytes {
            let delta = UnsafeRawBufferPointer(rebasing: encoded[ValueReference.bytes...])
            let output = valueBuffer.reserve(reference.size)
            guard ValueCodec.apply(delta, to: value, output: output, size: reference.size) else {
                throw failure(reference.base, "does not fit its base")
            }
            value = UnsafeRawBufferPointer(start: output, count: reference.size)
        }
        guard value.count == reference.size,
            martlet_crc32c(0, value.baseAddress, value.count) == reference.checksum
        else { throw failure(reference.base, "does not match its checksum") }
        return value
    }

    func base(_ revision: Int64) throws(StorageError) -> Base {
        if let loaded, loaded.revision == revision { return loaded.base }
        loaded = nil
        defer { selectBase.reset() }
        selectBase.bind(1, revision)
        guard try selectBase.step() else { throw failure(revision, "has lost its base") }
        let size = Int(selectBase.integer(0))
        let data = selectBase.bytes(1)
        guard let start = data.baseAddress, size >= data.count, size <= ValueCodec.bytesMax else {
            throw failure(revision, "has a malformed base")
        }
        let output = baseBuffer.reserve(size)
        if data.count == size {
            output.copyMemory(from: start, byteCount: size)
        } else if !ValueCodec.decompress(data, to: output, size: size) {
            throw failure(revision, "has a malformed base")
        }
        let base = Base(
            bytes: UnsafeRawBufferPointer(start: output, count: size), storedByteCount: data.count)
        loaded = (revision, base)
        return base
    }

    private func failure(_ base: Int64, _ reason: String) -> StorageError {
        loaded = nil
        return ValueReference.corruption(
            "\(reason) (base of revision \(PackedRevision(rawValue: base).main))")
    }
}
