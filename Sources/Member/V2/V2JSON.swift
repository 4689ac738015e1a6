// V2JSON.swift: the JSON encoding of API v2 nodes and events.
// Belongs here: field order, omitted fields, escaping. Never here: selecting nodes.
// Source: etcd 3.5's responses, as written by Go's encoder.

internal import Formatting
internal import Storage

/// Converts expiries in tree time (see V2Expiry.swift) to the dates and TTLs that clients see.
package struct V2Times: Sendable {
    /// Unix time minus tree time, in nanoseconds.
    let offset: Int64
    /// The current Unix time in nanoseconds.
    let now: Int64

    package init(offset: Int64, now: Int64) {
        (self.offset, self.now) = (offset, now)
    }

    /// Returns the seconds until the tree time `expires`, rounded up.
    func secondsLeft(until expires: Int64) -> Int64 {
        let left = max(0, expires + offset - now)
        return left / 1_000_000_000 + (left % 1_000_000_000 > 0 ? 1 : 0)
    }
}

struct V2JSON {
    private(set) var bytes: [UInt8] = []

    mutating func append(_ part: String) {
        var part = part
        part.withUTF8 { bytes.append(contentsOf: $0) }
    }

    mutating func append(_ part: [UInt8]) { bytes.append(contentsOf: part) }

    /// Appends a numeric field; `name` must include the leading comma, the quotes and the colon.
    mutating func append(_ name: String, _ number: Int64) {
        append(name)
        append(String(number))
    }

    /// Appends a quoted string with HTML-safe escaping, as Go does.
    mutating func append(text: [UInt8]) {
        bytes.append(UInt8(ascii: "\""))
        text.withUnsafeBufferPointer { text in
            withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Self.escapedAtOnce) { buffer in
                var rest = text[...]
                while !rest.isEmpty {
                    let count = Self.escape(&rest, into: buffer)
                    bytes.append(contentsOf: UnsafeBufferPointer(rebasing: buffer[..<count]))
                }
            }
        }
        bytes.append(UInt8(ascii: "\""))
    }

    static func escapedCount(_ text: [UInt8]) -> Int {
        text.withUnsafeBufferPointer { text in
            withUnsafeTemporaryAllocation(of: UInt8.self, capacity: escapedAtOnce) { buffer in
                var (rest, count) = (text[...], 0)
                while !rest.isEmpty { count += escape(&rest, into: buffer) }
                return count
            }
        }
    }

    private static let escapedAtOnce = 1024
    /// The maximum output for one character or invalid byte.
    private static let escapeBytesMax = 6

    /// Consumes and escapes as much of `text` as fits in `buffer`; returns the number of bytes written.
    private static func escape(
        _ text: inout Slice<UnsafeBufferPointer<UInt8>>,
        into buffer: UnsafeMutableBufferPointer<UInt8>
    ) -> Int {
        var count = 0
        func put(_ letters: StaticString) {
            for position in 0..<letters.utf8CodeUnitCount {
                buffer[count + position] = letters.utf8Start[position]
            }
            count += letters.utf8CodeUnitCount
        }
        var position = text.startIndex
        while position < text.endIndex, count <= buffer.count - escapeBytesMax {
            let byte = text[position]
            var length = 1
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"):
                buffer[count] = UInt8(ascii: "\\")
                buffer[count + 1] = byte
                count += 2
            case 0x08: put("\\b")
            case 0x09: put("\\t")
            case 0x0a: put("\\n")
            case 0x0c: put("\\f")
            case 0x0d: put("\\r")
            case 0..<0x20, UInt8(ascii: "<"), UInt8(ascii: ">"), UInt8(ascii: "&"):
                put("\\u00")
                buffer[count] = UInt8(ascii: "0") + byte >> 4
                buffer[count + 1] = digits.utf8Start[Int(byte & 15)]
                count += 2
            case 0x20..<0x80:
                buffer[count] = byte
                count += 1
            default:
                length = characterLength(text[position...])
                // Invalid UTF-8 becomes U+FFFD; clients may send any bytes.
                if length == 0 { put("\\ufffd") }
                let isLineEnd = length == 3 && byte == 0xe2 && text[position + 1] == 0x80
                if isLineEnd, text[position + 2] == 0xa8 {
                    put("\\u2028")
                } else if isLineEnd, text[position + 2] == 0xa9 {
                    put("\\u2029")
                } else {
                    for offset in 0..<length { buffer[count + offset] = text[position + offset] }
                    count += length
                }
            }
            position += max(1, length)
        }
        text = text[position...]
        return count
    }

    private static let digits: StaticString = "0123456789abcdef"

    /// Returns the length of the multibyte UTF-8 sequence at the start of `text`; 0 if it is not valid.
    ///
    /// Source: RFC 3629, section 4.
    private static func characterLength(_ text: Slice<UnsafeBufferPointer<UInt8>>) -> Int {
        let start = text.startIndex
        func has(_ offset: Int, _ range: ClosedRange<UInt8> = 0x80...0xbf) -> Bool {
            start + offset < text.endIndex && range ~= text[start + offset]
        }
        switch text[start] {
        case 0xc2...0xdf: return has(1) ? 2 : 0
        case 0xe0: return has(1, 0xa0...0xbf) && has(2) ? 3 : 0
        case 0xed: return has(1, 0x80...0x9f) && has(2) ? 3 : 0
        case 0xe1...0xef: return has(1) && has(2) ? 3 : 0
        case 0xf0: return has(1, 0x90...0xbf) && has(2) && has(3) ? 4 : 0
        case 0xf1...0xf3: return has(1) && has(2) && has(3) ? 4 : 0
        case 0xf4: return has(1, 0x80...0x8f) && has(2) && has(3) ? 4 : 0
        default: return 0
        }
    }

    /// Opens a node's JSON object and appends the fields that precede its children.
    mutating func open(_ node: TreeNode, path: [UInt8], showsContent: Bool = true, _ times: V2Times)
    {
        var isFirst = true
        func comma(_ json: inout Self) {
            json.bytes.append(isFirst ? UInt8(ascii: "{") : UInt8(ascii: ","))
            isFirst = false
        }
        if !path.isEmpty {
            comma(&self)
            append("\"key\":")
            append(text: path)
        }
        if node.isDirectory {
            comma(&self)
            append("\"dir\":true")
        } else if showsContent {
            comma(&self)
            append("\"value\":")
            append(text: node.value)
        }
        if showsContent, node.expires != 0 {
            comma(&self)
            append("\"expiration\":\"\(UTCTime(nanoseconds: node.expires + times.offset))\"")
            let left = times.secondsLeft(until: node.expires)
            if left != 0 { append(",\"ttl\":", left) }
        }
        if isFirst { append("{") }
    }

    /// Appends the fields that follow a node's children and closes its object.
    mutating func close(_ node: TreeNode) {
        if node.modifiedIndex != 0 { append(",\"modifiedIndex\":", node.modifiedIndex) }
        if node.createdIndex != 0 { append(",\"createdIndex\":", node.createdIndex) }
        append("}")
    }

    mutating func append(
        _ node: TreeNode, path: [UInt8], showsContent: Bool = true, _ times: V2Times
    ) {
        open(node, path: path, showsContent: showsContent, times)
        close(node)
    }
}
