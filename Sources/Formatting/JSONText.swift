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
        var bytes: [UInt8] = []
        append(text, to: &bytes)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Appends `text` as a quoted and escaped JSON string.
    package static func append(_ text: String, to bytes: inout [UInt8]) {
        var text = text
        bytes.append(UInt8(ascii: "\""))
        text.withUTF8 { escape($0, style: .minimal) { bytes.append(contentsOf: $0) } }
        bytes.append(UInt8(ascii: "\""))
    }

    /// Passes the escaped text, without quotes, to `write` in parts; each byte of invalid UTF-8 becomes `\ufffd`.
    package static func escape(
        _ text: UnsafeBufferPointer<UInt8>, style: Style,
        write: (UnsafeBufferPointer<UInt8>) -> Void
    ) {
        var (written, position) = (0, 0)
        while position < text.count {
            let start = position
            let byte = text[start]
            let scalar = byte < 0x80 ? Unicode.Scalar(byte) : firstScalar(of: text[start...])
            position += scalar.map(UTF8.width) ?? 1
            if let scalar, !style.escapes(scalar) { continue }
            if written < start { write(UnsafeBufferPointer(rebasing: text[written..<start])) }
            writeEscape(of: scalar ?? "\u{fffd}", style: style, write: write)
            written = position
        }
        write(UnsafeBufferPointer(rebasing: text[written...]))
    }

    private static func firstScalar(of text: Slice<UnsafeBufferPointer<UInt8>>) -> Unicode.Scalar? {
        var (parser, bytes) = (UTF8.ForwardParser(), text.makeIterator())
        guard case .valid(let encoded) = parser.parseScalar(from: &bytes) else { return nil }
        return UTF8.decode(encoded)
    }

    /// Writes the escape sequence of a scalar below U+10000.
    private static func writeEscape(
        of scalar: Unicode.Scalar, style: Style, write: (UnsafeBufferPointer<UInt8>) -> Void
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
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 6) { sequence in
            sequence[0] = UInt8(ascii: "\\")
            sequence[1] = UInt8(ascii: letter)
            for place in 0..<4 {
                let digit = UInt8((scalar.value >> (4 * place)) & 15)
                sequence[5 - place] =
                    digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10
            }
            write(UnsafeBufferPointer(rebasing: sequence[..<(letter == "u" ? 6 : 2)]))
        }
    }
}
