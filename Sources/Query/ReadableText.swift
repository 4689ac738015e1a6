// ReadableText.swift: escapes arbitrary bytes into text that is safe on a terminal and in a file.
// Belongs here: which bytes are written as \xNN. Never here: quotes of JSON and CSV (Commands/Shell).

package enum ReadableText {
    /// The text on one line, with nothing in it that controls a terminal.
    package static func line(_ text: String) -> String {
        String(
            decoding: Array(text.utf8).withUnsafeBytes { of($0, keepsLines: false) }, as: UTF8.self)
    }

    /// The bytes, with \xNN in place of invalid UTF-8, control characters and bidirectional formatting characters.
    ///
    /// - Parameter keepsLines: true to leave line breaks and tabs unescaped.
    package static func of(_ bytes: UnsafeRawBufferPointer, keepsLines: Bool) -> [UInt8] {
        var text: [UInt8] = []
        text.reserveCapacity(bytes.count)
        var parser = UTF8.ForwardParser()
        var source = bytes.makeIterator()
        var offset = 0
        while true {
            let length: Int
            let isPlain: Bool
            switch parser.parseScalar(from: &source) {
            case .emptyInput: return text
            case .error(let count):
                length = count
                isPlain = false
            case .valid(let encoded):
                let scalar = UTF8.decode(encoded)
                let isLineBreakOrTab = scalar == "\n" || scalar == "\r" || scalar == "\t"
                length = encoded.count
                isPlain = isLineBreakOrTab ? keepsLines : !isControl(scalar)
            }
            for byte in bytes[offset..<(offset + length)] {
                if isPlain {
                    text.append(byte)
                } else {
                    text += Array("\\x\(hexadecimal(byte))".utf8)
                }
            }
            offset += length
        }
    }

    package static func hexadecimal(_ byte: UInt8) -> String {
        (byte < 16 ? "0" : "") + String(byte, radix: 16)
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        // Control characters, bidirectional formatting characters, line and paragraph separators.
        case 0..<0x20, 0x7f...0x9f, 0x200e, 0x200f, 0x2028...0x202e, 0x2066...0x2069: true
        default: false
        }
    }
}
