// Bytes.swift: compares and decodes borrowed bytes.
// Belongs here: small helpers for raw buffers. Never here: anything that retains a buffer.

import Glibc

@inline(__always)
func equalBytes(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
    guard left.count == right.count else { return false }
    guard let a = left.baseAddress, let b = right.baseAddress else { return true }
    return memcmp(a, b, left.count) == 0
}

extension UnsafeRawBufferPointer {
    @inline(__always)
    func equals(_ text: StaticString) -> Bool {
        equalBytes(
            self, UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    @inline(__always)
    func begins(with text: StaticString) -> Bool {
        guard count >= text.utf8CodeUnitCount else { return false }
        return UnsafeRawBufferPointer(rebasing: self[..<text.utf8CodeUnitCount]).equals(text)
    }

    /// The bytes as text, with invalid UTF-8 replaced by U+FFFD.
    var text: String {
        String(decoding: self, as: UTF8.self)
    }

    /// The bytes as text; nil if they are not valid UTF-8.
    var validText: String? {
        // ASCII fast path: `String(validating:)` would add 50% to the cost of processing a request's headers.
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
            // Skip eight bytes at a time until one is below 14, a range that includes NUL, LF and CR.
            let bytes = loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            let low = (bytes &- 0x0E0E_0E0E_0E0E_0E0E) & ~bytes & 0x8080_8080_8080_8080
            if low != 0 { break }
            offset += 8
        }
        return self[offset...].allSatisfy { $0 != 0 && $0 != 10 && $0 != 13 }
    }
}
