// PercentDecoding.swift: decodes the `%XX` escapes of URLs and forms.
// Belongs here: the decoding. Never here: whether a malformed escape is an error (the caller).
// Source: RFC 3986, section 2.1.

/// The result of decoding a text.
public struct PercentDecoding {
    /// The decoded bytes; malformed escapes are copied unchanged.
    public private(set) var bytes: [UInt8] = []
    /// The index of the first malformed escape in the input; nil if there is none.
    public private(set) var firstMalformed: Int?

    /// Decodes a text; set `plusIsSpace` for form encoding.
    public init(_ text: ArraySlice<UInt8>, plusIsSpace: Bool) {
        bytes.reserveCapacity(text.count)
        var index = text.startIndex
        while index < text.endIndex {
            var byte = text[index]
            if byte == UInt8(ascii: "%") {
                if index + 2 < text.endIndex, let high = Self.hexValue(text[index + 1]),
                    let low = Self.hexValue(text[index + 2])
                {
                    byte = high << 4 | low
                    index += 2
                } else if firstMalformed == nil {
                    firstMalformed = index
                }
            } else if plusIsSpace, byte == UInt8(ascii: "+") {
                byte = UInt8(ascii: " ")
            }
            bytes.append(byte)
            index += 1
        }
    }

    private static func hexValue(_ digit: UInt8) -> UInt8? {
        switch digit {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
        default: nil
        }
    }
}
