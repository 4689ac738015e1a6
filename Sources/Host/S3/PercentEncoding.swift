// PercentEncoding.swift: percent-encoding for URLs and forms.
// Belongs here: the encoding. Never here: which characters a protocol leaves unescaped (that protocol's client).
// Source: RFC 3986, section 2.1.

extension String {
    /// Percent-encodes every byte except ASCII letters, digits and the characters in `allowed`.
    package func percentEncoded(allowing allowed: String) -> String {
        utf8.map { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"):
                String(UnicodeScalar(byte))
            case _ where allowed.utf8.contains(byte): String(UnicodeScalar(byte))
            default: "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
        }.joined()
    }
}
