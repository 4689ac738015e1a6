// Base64.swift: base64 encoding and decoding.
// Belongs here: the two alphabets of RFC 4648. Never here: what the bytes mean.
// Source: protobuf's JSON mapping. Encoding uses the standard alphabet with padding. Decoding accepts either alphabet,
// with or without padding, and skips line breaks, as Go's decoder does.

package enum Base64 {
    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let invalid: UInt8 = 0xff
    private static let values: [UInt8] = {
        var values = [UInt8](repeating: invalid, count: 256)
        for (value, character) in alphabet.enumerated() { values[Int(character)] = UInt8(value) }
        values[Int(UInt8(ascii: "-"))] = 62
        values[Int(UInt8(ascii: "_"))] = 63
        return values
    }()

    package static func encode(_ bytes: UnsafeRawBufferPointer, into text: inout [UInt8]) {
        let size = (bytes.count + 2) / 3 * 4
        text.append(addingCapacity: size) { (span: inout OutputSpan<UInt8>) in
            alphabet.withUnsafeBufferPointer { alphabet in
                var offset = 0
                while offset < bytes.count {
                    let remaining = bytes.count - offset
                    let first = UInt32(bytes[offset]) << 16
                    let second = remaining > 1 ? UInt32(bytes[offset + 1]) << 8 : 0
                    let group = first | second | (remaining > 2 ? UInt32(bytes[offset + 2]) : 0)
                    span.append(alphabet[Int(group >> 18)])
                    span.append(alphabet[Int(group >> 12 & 63)])
                    span.append(remaining > 1 ? alphabet[Int(group >> 6 & 63)] : UInt8(ascii: "="))
                    span.append(remaining > 2 ? alphabet[Int(group & 63)] : UInt8(ascii: "="))
                    offset += 3
                }
            }
        }
    }

    package static func text(_ bytes: [UInt8]) -> String {
        var text: [UInt8] = []
        bytes.withUnsafeBytes { encode($0, into: &text) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Returns nil if `text` is not valid base64.
    package static func decode(_ text: [UInt8]) -> [UInt8]? {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count / 4 * 3 + 3)
        var group: UInt32 = 0
        var count = 0
        var padding = 0
        for character in text {
            if character == 0x0a || character == 0x0d { continue }
            if character == UInt8(ascii: "=") {
                padding += 1
                continue
            }
            let value = values[Int(character)]
            guard value != invalid, padding == 0 else { return nil }
            group = group << 6 | UInt32(value)
            count += 1
            guard count == 4 else { continue }
            bytes.append(UInt8(truncatingIfNeeded: group >> 16))
            bytes.append(UInt8(truncatingIfNeeded: group >> 8))
            bytes.append(UInt8(truncatingIfNeeded: group))
            group = 0
            count = 0
        }
        // A single trailing character cannot encode a byte. Padding, if present, must complete the last group.
        guard count != 1, padding == 0 || count >= 2 && padding + count == 4 else { return nil }
        if count >= 2 { bytes.append(UInt8(truncatingIfNeeded: group >> (count == 2 ? 4 : 10))) }
        if count == 3 { bytes.append(UInt8(truncatingIfNeeded: group >> 2)) }
        return bytes
    }
}
