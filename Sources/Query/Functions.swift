// Functions.swift: SQL functions that Martlet adds to SQLite's.
// Belongs here: `prefix` and `readable`. Never here: escaping (ReadableText.swift), replacements for built-in functions
// (TextFunctions.swift).

internal import CSQLite
internal import Storage

enum Functions {
    // SQLITE_TRANSIENT is a macro with a cast, which Swift cannot import.
    private static let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)

    /// The maximum value size: every stored value had to fit into one log segment.
    static let valueBytesMax = LogLimits.segmentBytes

    static func add(to connection: OpaquePointer) {
        let flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC
        let codes = [
            // prefix(key, n): the key through the slash after its n-th path segment, or through its last slash.
            sqlite3_create_function_v2(
                connection, "prefix", 2, flags, nil,
                { context, _, values in
                    let key = Functions.bytes(values?[0])
                    let length = Functions.prefixLength(
                        of: key, parts: Int(sqlite3_value_int64(values?[1])))
                    Functions.setResult(
                        UnsafeRawBufferPointer(rebasing: key[..<length]), to: context)
                }, nil, nil, nil),
            // readable(bytes): escapes the bytes as text, because LIKE stops at a zero byte.
            sqlite3_create_function_v2(
                connection, "readable", 1, flags, nil,
                { context, _, values in
                    guard sqlite3_value_type(values?[0]) != SQLITE_NULL else { return }
                    let bytes = Functions.bytes(values?[0])
                    // Fast path: most values are printable ASCII and need no escaping.
                    let unprintableCount = bytes.count { !(0x20..<0x7f).contains($0) }
                    guard unprintableCount > 0 else {
                        return Functions.setResult(bytes, to: context)
                    }
                    // An escaped byte takes four bytes, and this buffer is outside SQLite's memory limit.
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
        // Order matters: sqlite3_value_blob may convert the value and change its length.
        let start = sqlite3_value_blob(value)
        return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
    }

    static func setResult(_ text: UnsafeRawBufferPointer, to context: OpaquePointer?) {
        // SQLite treats a null pointer as NULL rather than as an empty string.
        guard let start = text.baseAddress else { return sqlite3_result_text(context, "", 0, nil) }
        sqlite3_result_text64(
            context, start.assumingMemoryBound(to: CChar.self), UInt64(text.count), transient,
            UInt8(SQLITE_UTF8))
    }

    /// The length of the key's first `parts` path segments with their slashes; a leading slash ends no segment.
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
