// StatusMessage.swift: the encoding of the grpc-message header.
// Belongs here: percent-encoding and decoding. Never here: the status texts themselves.
// Source: gRPC over HTTP/2, "Status-Message": bytes 0x20...0x7E except % stand for themselves.

package enum StatusMessage {
    /// Percent-encodes a message, truncating it to `Limits.statusMessageBytesMax` at a Unicode scalar boundary.
    static func encode(_ message: String) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(message.utf8.count)
        for scalar in message.unicodeScalars {
            let plain = scalar.value >= 0x20 && scalar.value <= 0x7E && scalar != "%"
            let size = plain ? 1 : 3 * UTF8.width(scalar)
            if bytes.count + size > Limits.statusMessageBytesMax { break }
            if plain {
                bytes.append(UInt8(scalar.value))
                continue
            }
            for byte in String(scalar).utf8 {
                bytes.append(UInt8(ascii: "%"))
                bytes.append(hexDigit(byte >> 4))
                bytes.append(hexDigit(byte & 15))
            }
        }
        return bytes
    }

    /// Decodes a header value; invalid escapes are kept literally.
    package static func decode(_ header: String) -> String {
        var bytes: [UInt8] = []
        var rest = Array(header.utf8)[...]
        while let byte = rest.popFirst() {
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            if byte == UInt8(ascii: "%"), digits.utf8.count == 2,
                let value = UInt8(digits, radix: 16)
            {
                bytes.append(value)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func hexDigit(_ value: UInt8) -> UInt8 {
        value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "A") + value - 10
    }
}
