// V2JSON.swift: the JSON encoding of API v2 nodes and events.
// Belongs here: field order, omitted fields. Never here: selecting nodes, escapes (JSONText.swift).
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
            JSONText.escape(text, style: .go) { bytes.append(contentsOf: $0) }
        }
        bytes.append(UInt8(ascii: "\""))
    }

    static func escapedCount(_ text: [UInt8]) -> Int {
        var count = 0
        text.withUnsafeBufferPointer { JSONText.escape($0, style: .go) { count += $0.count } }
        return count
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
