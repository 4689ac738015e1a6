// Bytes.swift: comparing and reading bytes that belong to someone else.
// Belongs here: small helpers over raw buffers. Never here: anything that keeps them.

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Whether two buffers hold the same bytes.
@inline(__always)
func equalBytes(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
    guard left.count == right.count else { return false }
    guard let a = left.baseAddress, let b = right.baseAddress else { return true }
    return memcmp(a, b, left.count) == 0
}

extension UnsafeRawBufferPointer {
    /// Whether the bytes are exactly this text.
    @inline(__always)
    func equals(_ text: StaticString) -> Bool {
        equalBytes(
            self, UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// Whether the bytes begin with this text.
    @inline(__always)
    func begins(with text: StaticString) -> Bool {
        guard count >= text.utf8CodeUnitCount else { return false }
        return UnsafeRawBufferPointer(rebasing: self[..<text.utf8CodeUnitCount]).equals(text)
    }

    /// The bytes as text, with the replacement character for what is not UTF-8.
    var text: String {
        String(decoding: self, as: UTF8.self)
    }

    /// The bytes as text, or nil where they are not UTF-8.
    var validText: String? {
        // For each request, the library's check would take half as long as all other work on its headers.
        allSatisfy { $0 < 0x80 } ? text : String(validating: self, as: UTF8.self)
    }

    /// Whether a header may have this name (RFC 9113 section 8.2.1).
    var isFieldName: Bool {
        !isEmpty && allSatisfy { $0 > 32 && $0 < 127 && !(65...90).contains($0) }
    }

    /// Whether a header may have this value (RFC 9113 section 8.2.1).
    var isFieldValue: Bool {
        var offset = 0
        while count - offset >= 8 {
            // The top bit of each byte that is below 14, which few are: a look at eight of them at once.
            let bytes = loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            let low = (bytes &- 0x0E0E_0E0E_0E0E_0E0E) & ~bytes & 0x8080_8080_8080_8080
            if low != 0 { break }
            offset += 8
        }
        return self[offset...].allSatisfy { $0 != 0 && $0 != 10 && $0 != 13 }
    }
}
