// V2JSON.swift: the JSON encoding of API v2 nodes and events.
// Belongs here: field order, omitted fields. Never here: selecting nodes, the syntax (JSONWriter.swift).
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
        self.offset = offset
        self.now = now
    }

    /// Returns the Unix time of an expiry, which a large step of the wall clock can move beyond the maximum.
    func date(of expires: Int64) -> Int64 {
        let (date, overflows) = expires.addingReportingOverflow(offset)
        return overflows ? .max : date
    }

    /// Returns the seconds until the tree time `expires`, rounded up.
    func secondsLeft(until expires: Int64) -> Int64 {
        let left = max(0, date(of: expires) - max(0, now))
        return left / 1_000_000_000 + (left % 1_000_000_000 > 0 ? 1 : 0)
    }
}

enum V2JSON {
    /// Returns a writer with an open object and the HTML-safe escapes of Go.
    static func object() -> JSONWriter {
        var json = JSONWriter(.go)
        json.beginObject()
        return json
    }

    /// Returns a writer with an open event, whose next value is the event's node.
    static func event(_ action: String) -> JSONWriter {
        var json = object()
        json.text("action", action)
        json.key("node")
        return json
    }

    /// The length of `text` in a response, without the quotes.
    static func escapedCount(_ text: [UInt8]) -> Int {
        // Escaping in parts avoids a copy of up to six times the text.
        var count = 0
        var start = 0
        var part = [UInt8]()
        while start < text.count {
            var end = min(start + 4096, text.count)
            for _ in 0..<3 where end < text.count && UTF8.isContinuation(text[end]) { end += 1 }
            text[start..<end].withUnsafeBufferPointer { JSONText.escape($0, style: .go, to: &part) }
            count = count + part.count
            start = end
            part.removeAll(keepingCapacity: true)
        }
        return count
    }
}

extension JSONWriter {
    mutating func text(_ name: String, utf8: [UInt8]) {
        key(name)
        string(utf8: utf8)
    }

    /// Opens a node's object and writes the fields that precede its children.
    mutating func open(_ node: TreeNode, path: [UInt8], showsContent: Bool = true, _ times: V2Times)
    {
        beginObject()
        if !path.isEmpty { text("key", utf8: path) }
        if node.isDirectory { flag("dir", true) }
        guard showsContent else { return }
        if !node.isDirectory { text("value", utf8: node.value) }
        guard node.expires != 0 else { return }
        text("expiration", "\(UTCTime(nanoseconds: times.date(of: node.expires)))")
        let left = times.secondsLeft(until: node.expires)
        if left != 0 { number("ttl", left) }
    }

    /// Writes the fields that follow a node's children and closes its object.
    mutating func close(_ node: TreeNode) {
        if node.modifiedIndex != 0 { number("modifiedIndex", node.modifiedIndex) }
        if node.createdIndex != 0 { number("createdIndex", node.createdIndex) }
        endObject()
    }

    mutating func append(
        _ node: TreeNode, path: [UInt8], showsContent: Bool = true, _ times: V2Times
    ) {
        open(node, path: path, showsContent: showsContent, times)
        close(node)
    }
}
