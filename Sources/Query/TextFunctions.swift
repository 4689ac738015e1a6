// TextFunctions.swift: versions of instr, replace and trim that run in time linear in the text.
// Belongs here: replacements for SQLite's built-in functions. Never here: additional functions (Functions.swift).
// Source: sqlite.org/lang_corefunc.html. The built-in versions are quadratic and can take hours on long arguments.

internal import CSQLite
internal import Glibc

extension Functions {
    private typealias Values = UnsafeMutablePointer<OpaquePointer?>

    /// The maximum length of the second argument, which bounds the work per byte of text.
    private static let needleBytesMax: Int32 = 1000

    /// Overrides SQLite's built-in functions on a connection.
    static func addTextFunctions(to connection: OpaquePointer) {
        let flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC
        var codes = [
            sqlite3_create_function_v2(
                connection, "instr", 2, flags, nil,
                { context, _, values in Functions.find(context, values) }, nil, nil, nil),
            sqlite3_create_function_v2(
                connection, "replace", 3, flags, nil,
                { context, _, values in Functions.replace(context, values) }, nil, nil, nil),
        ]
        // Bit 0 trims the left end, bit 1 the right end.
        for (name, ends) in [("ltrim", 1), ("rtrim", 2), ("trim", 3)] {
            codes.append(
                sqlite3_create_function_v2(
                    connection, name, 2, flags, UnsafeMutableRawPointer(bitPattern: ends),
                    { context, _, values in Functions.trim(context, values) }, nil, nil, nil))
        }
        precondition(codes.allSatisfy { $0 == SQLITE_OK }, "adding functions: results \(codes)")
    }

    private static func find(_ context: OpaquePointer?, _ values: Values?) {
        guard let values, validateArguments(context, values, 2) else { return }
        // The position is in bytes if both arguments are blobs, and in characters otherwise.
        let isBytes = (0..<2).allSatisfy { sqlite3_value_type(values[$0]) == SQLITE_BLOB }
        let text = bytes(values[0])
        guard let offset = firstOffset(of: bytes(values[1]), in: text) else {
            return sqlite3_result_int64(context, 0)
        }
        let before = isBytes ? offset : text[..<offset].count { isLeadByte($0) }
        sqlite3_result_int64(context, Int64(before + 1))
    }

    private static func replace(_ context: OpaquePointer?, _ values: Values?) {
        guard let values, validateArguments(context, values, 3) else { return }
        let part = bytes(values[1])
        let replacement = bytes(values[2])
        guard !part.isEmpty else { return sqlite3_result_value(context, values[0]) }
        // sqlite3_str enforces the length limit, and its memory counts toward SQLite's limit.
        let result = sqlite3_str_new(sqlite3_context_db_handle(context))
        func append(_ bytes: UnsafeRawBufferPointer) {
            guard let start = bytes.baseAddress else { return }
            sqlite3_str_append(
                result, start.assumingMemoryBound(to: CChar.self), Int32(bytes.count))
        }
        var rest = bytes(values[0])
        while let offset = firstOffset(of: part, in: rest) {
            append(UnsafeRawBufferPointer(rebasing: rest[..<offset]))
            append(replacement)
            rest = UnsafeRawBufferPointer(rebasing: rest[(offset + part.count)...])
        }
        append(rest)
        let code = sqlite3_str_errcode(result)
        let count = sqlite3_str_length(result)
        let text = sqlite3_str_finish(result)
        defer { sqlite3_free(text) }
        guard code == SQLITE_OK else { return sqlite3_result_error_code(context, code) }
        setResult(UnsafeRawBufferPointer(start: text, count: Int(count)), to: context)
    }

    private static func trim(_ context: OpaquePointer?, _ values: Values?) {
        guard let values, validateArguments(context, values, 2) else { return }
        let ends = Int(bitPattern: sqlite3_user_data(context))
        var text = bytes(values[0])[...]
        var rest = bytes(values[1])[...]
        var trimSet: Set<[UInt8]> = []
        while !rest.isEmpty {
            let end = rest.dropFirst().firstIndex(where: isLeadByte) ?? rest.endIndex
            trimSet.insert(Array(rest[..<end]))
            rest = rest[end...]
        }
        while ends & 1 != 0, !text.isEmpty {
            let end = text.dropFirst().firstIndex(where: isLeadByte) ?? text.endIndex
            guard trimSet.contains(Array(text[..<end])) else { break }
            text = text[end...]
        }
        while ends & 2 != 0, let start = text.lastIndex(where: isLeadByte),
            trimSet.contains(Array(text[start...]))
        { text = text[..<start] }
        setResult(UnsafeRawBufferPointer(rebasing: text), to: context)
    }

    /// Returns false for a NULL argument (the result is then NULL) and for an overlong second argument (an error).
    private static func validateArguments(_ context: OpaquePointer?, _ values: Values, _ count: Int)
        -> Bool
    {
        guard (0..<count).allSatisfy({ sqlite3_value_type(values[$0]) != SQLITE_NULL }) else {
            return false
        }
        // Skip numbers: they are short, and sqlite3_value_bytes would convert them to text.
        let type = sqlite3_value_type(values[1])
        guard type == SQLITE_TEXT || type == SQLITE_BLOB,
            sqlite3_value_bytes(values[1]) > needleBytesMax
        else { return true }
        sqlite3_result_error(
            context, "instr, replace and trim look for at most \(needleBytesMax) bytes", -1)
        return false
    }

    /// Whether this byte starts a UTF-8 character.
    private static func isLeadByte(_ byte: UInt8) -> Bool { byte & 0xc0 != 0x80 }

    private static func firstOffset(
        of part: UnsafeRawBufferPointer, in text: UnsafeRawBufferPointer
    ) -> Int? {
        guard let needle = part.baseAddress, let first = part.first else { return 0 }
        guard let start = text.baseAddress else { return nil }
        var firstOffset = 0
        while text.count - firstOffset >= part.count,
            let found = memchr(
                start + firstOffset, Int32(first), text.count - firstOffset - part.count + 1)
        {
            firstOffset = start.distance(to: UnsafeRawPointer(found))
            if memcmp(found, needle, part.count) == 0 { return firstOffset }
            firstOffset += 1
        }
        return nil
    }
}
