// HTTPTarget.swift: splits a request target into path and query.
// Belongs here: the names and values of the query. Never here: routes.
// Source: RFC 3986 section 3.4; RFC 9112 section 3.2; the form encoding of HTML for `+`.

internal import Calls

extension HTTPRequest {
    init(
        method: String, target: String, headers: [(String, String)], body: [UInt8], peer: PeerInfo
    ) {
        let target = Self.withoutAuthority(target)
        let mark = target.utf8.firstIndex(of: UInt8(ascii: "?"))
        let path = target[..<(mark ?? target.endIndex)]
        self.method = method
        self.path = path.isEmpty ? "/" : String(path)
        self.queryText = mark.map { String(target[target.index(after: $0)...]) } ?? ""
        self.headers = headers
        self.body = body
        self.peer = peer
    }

    /// The query's names and values, percent-decoded, in their order.
    public var query: [(String, String)] { Self.parseQuery(queryText[...]) }

    /// Strips `scheme://authority` from an absolute-form target, as clients of proxies send it.
    private static func withoutAuthority(_ target: String) -> Substring {
        guard target.utf8.first != UInt8(ascii: "/"),
            let colon = target.utf8.firstIndex(of: UInt8(ascii: ":")),
            target[colon...].hasPrefix("://")
        else { return target[...] }
        let authority = target[colon...].dropFirst(3)
        let end = authority.utf8.firstIndex { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "?") }
        return authority[(end ?? authority.endIndex)...]
    }

    private static func parseQuery(_ text: Substring) -> [(String, String)] {
        text.split(separator: "&").map { pair in
            guard let equals = pair.firstIndex(of: "=") else { return (decode(pair), "") }
            return (decode(pair[..<equals]), decode(pair[pair.index(after: equals)...]))
        }
    }

    /// Decodes `%XX` and `+`; invalid escapes are kept literally.
    private static func decode(_ text: Substring) -> String {
        String(
            decoding: PercentDecoding(ArraySlice(text.utf8), plusIsSpace: true).bytes, as: UTF8.self
        )
    }
}
