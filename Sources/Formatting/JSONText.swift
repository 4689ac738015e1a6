// JSONText.swift: writes JSON string literals.
// Belongs here: quotes and escapes. Never here: reading (JSONReader.swift).
// Source: RFC 8259 section 7.

package enum JSONText {
    /// The characters that are escaped besides quotes, backslashes and C0 controls.
    package enum Style {
        case minimal
        /// Those that end or hide a line in some viewers: DEL, the C1 controls, U+2028 and U+2029.
        case log
        /// As in Go's encoding/json: `<`, `>`, `&`, U+2028 and U+2029; `\b` and `\f` have their short forms.
        case go

        fileprivate func escapes(_ scalar: Unicode.Scalar) -> Bool {
            switch scalar.value {
            case 0..<0x20, 0x22, 0x5c: true
            case 0x26, 0x3c, 0x3e: self == .go
            case 0x7f...0x9f: self == .log
            case 0x2028, 0x2029: self != .minimal
            default: false
            }
        }
    }

    package static func quoted(_ text: String) -> String {
        var json = JSONWriter()
        json.string(text)
        return String(decoding: json.bytes, as: UTF8.self)
    }

    /// Appends the escaped text, without quotes; each byte of invalid UTF-8 becomes `\ufffd`.
    package static func escape(
        _ text: UnsafeBufferPointer<UInt8>, style: Style, to bytes: inout [UInt8]
    ) {
        // Appending to an array costs more than escaping, so the output is collected in a buffer.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 1024) { buffer in
            var count = 0
            var position = 0
            func write(_ byte: UInt8) {
                buffer[count] = byte
                count += 1
            }
            while position < text.count {
                let start = position
                let byte = text[start]
                let scalar = byte < 0x80 ? Unicode.Scalar(byte) : firstScalar(of: text[start...])
                position += scalar.map(UTF8.width) ?? 1
                if let scalar, !style.escapes(scalar) {
                    for index in start..<position { write(text[index]) }
                } else {
                    writeEscape(of: scalar ?? "\u{fffd}", style: style, write)
                }
                guard position == text.count || count + escapeBytesMax > buffer.count else {
                    continue
                }
                bytes += UnsafeBufferPointer(rebasing: buffer[..<count])
                count = 0
            }
        }
    }

    private static let escapeBytesMax = 6

    private static func firstScalar(of text: Slice<UnsafeBufferPointer<UInt8>>) -> Unicode.Scalar? {
        var parser = UTF8.ForwardParser()
        var bytes = text.makeIterator()
        guard case .valid(let encoded) = parser.parseScalar(from: &bytes) else { return nil }
        return UTF8.decode(encoded)
    }

    /// Writes the escape sequence of a scalar below U+10000.
    private static func writeEscape(
        of scalar: Unicode.Scalar, style: Style, _ write: (UInt8) -> Void
    ) {
        let letter: Unicode.Scalar =
            switch scalar {
            case "\"", "\\": scalar
            case "\n": "n"
            case "\r": "r"
            case "\t": "t"
            case "\u{8}" where style == .go: "b"
            case "\u{c}" where style == .go: "f"
            default: "u"
            }
        write(UInt8(ascii: "\\"))
        write(UInt8(ascii: letter))
        guard letter == "u" else { return }
        for place in (0..<4).reversed() {
            let digit = UInt8((scalar.value >> (4 * place)) & 15)
            write(digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10)
        }
    }
}
