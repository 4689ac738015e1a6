// Functions.swift: functions that SQL has here besides SQLite's own.
// Belongs here: prefix and readable. Never here: which characters are readable (ReadableText.swift), functions that
// SQLite has, too (TextFunctions.swift).

internal import CSQLite
internal import Storage

enum Functions {
    // SQLITE_TRANSIENT, a cast that the importer can't see.
    private static let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)

    /// No value is longer: what is stored came through one segment of the log.
    static let valueBytesMax = LogLimits.segmentBytes

    /// Adds them to a connection.
    static func add(to connection: OpaquePointer) {
        let flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC
        let codes = [
            // prefix(key, n): the key up to the slash behind its n-th part, or up to its last one.
            sqlite3_create_function_v2(
                connection, "prefix", 2, flags, nil,
                { context, _, values in
                    let key = Functions.bytes(values?[0])
                    let length = Functions.prefixLength(
                        of: key, parts: Int(sqlite3_value_int64(values?[1])))
                    Functions.setResult(UnsafeRawBufferPointer(rebasing: key[..<length]), to: context)
                }, nil, nil, nil),
            // readable(bytes): as text, which LIKE can search: it stops at a zero byte.
            sqlite3_create_function_v2(
                connection, "readable", 1, flags, nil,
                { context, _, values in
                    guard sqlite3_value_type(values?[0]) != SQLITE_NULL else { return }
                    let bytes = Functions.bytes(values?[0])
                    // Most are plain: nothing is built for them.
                    let unprintableCount = bytes.count { !(0x20..<0x7f).contains($0) }
                    guard unprintableCount > 0 else { return Functions.setResult(bytes, to: context) }
                    // Each may take four; SQLite does not count this memory.
                    guard bytes.count + 3 * unprintableCount <= Functions.valueBytesMax else {
                        return sqlite3_result_error_toobig(context)
                    }
                    ReadableText.of(bytes, keepsLines: true).withUnsafeBytes {
                        Functions.setResult($0, to: context)
                    }
                }, nil, nil, nil),
        ]
        precondition(codes == [SQLITE_OK, SQLITE_OK], "adding functions: results \(codes)")
        addTextFunctions(to: connection)
    }

    static func bytes(_ value: OpaquePointer?) -> UnsafeRawBufferPointer {
        // In this order: the first may change how long it is.
        let start = sqlite3_value_blob(value)
        return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
    }

    static func setResult(_ text: UnsafeRawBufferPointer, to context: OpaquePointer?) {
        // Without a place for its bytes SQLite takes a text for NULL.
        guard let start = text.baseAddress else { return sqlite3_result_text(context, "", 0, nil) }
        sqlite3_result_text64(
            context, start.assumingMemoryBound(to: CChar.self), UInt64(text.count), transient,
            UInt8(SQLITE_UTF8))
    }

    /// How long the prefix of a key with so many parts is; a slash at its beginning stands before the first.
    static func prefixLength(of key: UnsafeRawBufferPointer, parts: Int) -> Int {
        let slash = UInt8(ascii: "/")
        var length = 0
        var found = 0
        for (index, byte) in key.enumerated() where byte == slash {
            guard found < parts || index == 0 else { break }
            length = index + 1
            if index > 0 { found += 1 }
        }
        return length
    }
}
