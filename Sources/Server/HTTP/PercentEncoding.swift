// PercentEncoding.swift: text as addresses and forms have it.
// Belongs here: the encoding. Never here: which signs a protocol spares (its client).
// Source: RFC 3986, section 2.1.

extension String {
    /// The text with each byte as `%2F` that is no letter, no digit and none of the spared signs.
    func percentEncoded(allowing allowed: String) -> String {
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
