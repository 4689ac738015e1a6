// JSONValue.swift: a tree of JSON values, for small responses from other servers.
// Belongs here: accessors. Never here: the grammar (JSONReader.swift), etcd's messages (MessageFromJSON.swift).

package enum JSONValue: Equatable, Sendable {
    case object([String: JSONValue])
    case list([JSONValue])
    case text(String)
    /// The unparsed literal.
    case number(String)
    case boolean(Bool)
    case null

    /// Parses a whole document; `JSONReader` limits the recursion depth.
    package init(_ bytes: [UInt8]) throws(JSONError) {
        var reader = JSONReader(bytes)
        self = try Self.read(&reader)
        guard reader.isAtEnd else { throw .unexpected(offset: reader.offset, expected: "the end") }
    }

    private static func read(_ reader: inout JSONReader) throws(JSONError) -> JSONValue {
        switch try reader.peek() {
        case UInt8(ascii: "{"):
            var members: [String: JSONValue] = [:]
            try reader.open("{")
            var isFirst = true
            while try reader.hasNext("}", isFirst: isFirst) {
                isFirst = false
                let name = try reader.text()
                try reader.expect(":")
                members[name] = try read(&reader)
            }
            return .object(members)
        case UInt8(ascii: "["):
            var list: [JSONValue] = []
            try reader.open("[")
            while try reader.hasNext("]", isFirst: list.isEmpty) { list.append(try read(&reader)) }
            return .list(list)
        case UInt8(ascii: "\""): return .text(try reader.text())
        default:
            if reader.take(word: "true") { return .boolean(true) }
            if reader.take(word: "false") { return .boolean(false) }
            if reader.take(word: "null") { return .null }
            return .number(String(decoding: try reader.number(), as: UTF8.self))
        }
    }

    /// Nil if this value is not an object or has no such member.
    package subscript(name: String) -> JSONValue? {
        if case .object(let members) = self { members[name] } else { nil }
    }

    package var text: String? {
        if case .text(let text) = self { text } else { nil }
    }

    /// Empty if this value is not an array.
    package var elements: [JSONValue] {
        if case .list(let list) = self { list } else { [] }
    }

    package var integer: Int64? {
        if case .number(let text) = self { Int64(text) } else { nil }
    }
}
