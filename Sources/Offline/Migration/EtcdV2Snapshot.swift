// EtcdV2Snapshot.swift: parses the JSON snapshot of etcd's API v2 tree.
// Belongs here: converting JSON to rows. Never here: finding the file (EtcdV2Keys.swift), changes (V2Store).
// Source: etcd 3.5, v2store: {"Root": node, "CurrentIndex": number, …}; a node has CreatedIndex, ModifiedIndex,
// ExpireTime, Value, and Children: nodes by name, null for a key.

internal import Etcd
internal import Formatting
internal import Member
internal import Storage
internal import V2Store

/// A snapshot of the v2 tree, validated by parsing it completely once.
struct EtcdV2Snapshot {
    /// The v2 index of the tree's last change.
    private(set) var index: Int64 = 0
    /// etcd's internal subtree, which holds the membership and the cluster version.
    private(set) var clusterNodes: [TreeNode] = []
    /// An iterator over all nodes, children before their parent; nil for an empty snapshot.
    private(set) var nodes: EtcdV2Nodes?

    /// The cluster version, which is the lowest release among the members; empty if not recorded.
    var version: [UInt8] {
        let node = clusterNodes.first {
            $0.parent == EtcdV2Nodes.cluster && $0.name.elementsEqual("version".utf8)
        }
        return node?.value ?? []
    }

    /// The empty tree of a new member.
    init() {}

    init(json: [UInt8]) throws(JSONError) {
        var reader = JSONReader(json)
        try reader.expect("{")
        var isFirst = true
        while try reader.hasMember(&isFirst) {
            switch try reader.memberName() {
            case "Root":
                var found = EtcdV2Nodes(reader)
                nodes = found
                while let node = try found.next() {
                    if found.root == nil { clusterNodes.append(node) }
                }
                reader = found.reader
            case "CurrentIndex": index = try reader.index()
            default: try reader.skipValue()
            }
        }
        guard nodes != nil else { throw .unexpected(offset: 0, expected: "the field Root") }
    }
}

/// Iterates over the nodes of a snapshot, with an explicit stack instead of recursion.
struct EtcdV2Nodes {
    /// A node whose closing brace has not been read yet.
    private struct Open {
        var node: TreeNode
        var isInChildren = false
        var isFirst = true
    }

    private(set) var reader: JSONReader
    /// The client-visible subtree of the last returned node; nil for etcd's internal subtree.
    private(set) var root: V2Path.Root?
    /// The directory number of the root of etcd's internal subtree.
    static let cluster: Int64 = 3
    private var open: [Open] = []
    private var hasBegun = false
    private var nextDirectory = V2Limits.firstDirectory

    /// - Parameter reader: positioned just before the root node.
    fileprivate init(_ reader: JSONReader) { self.reader = reader }

    mutating func next() throws(JSONError) -> TreeNode? {
        if !hasBegun {
            hasBegun = true
            try begin(TreeNode(parent: 0, name: [], createdIndex: 0, modifiedIndex: 0))
        }
        while var last = open.popLast() {
            let hasMore = try reader.hasMember(&last.isFirst)
            if last.isInChildren {
                if hasMore {
                    open.append(last)
                    try beginChild(of: last.node)
                } else {
                    last.isInChildren = false
                    last.isFirst = false
                    open.append(last)
                }
                continue
            }
            guard hasMore else {
                // The root and its direct children are not stored as rows.
                if open.count > 1 { return last.node }
                continue
            }
            try readMember(of: &last)
            open.append(last)
        }
        return nil
    }

    private mutating func begin(_ node: TreeNode) throws(JSONError) {
        guard open.count <= V2Limits.depthMax else { throw .tooDeep(offset: reader.offset) }
        try reader.expect("{")
        open.append(Open(node: node))
    }

    private mutating func beginChild(of parent: TreeNode) throws(JSONError) {
        let offset = reader.offset
        let name = Array(try reader.memberName().utf8)
        if open.count == 1 {
            root = V2Path.Root(etcd: name)
            guard root != nil || name == [UInt8(ascii: "0")] else { return try reader.skipValue() }
        } else if V2Path(.keys, text: name).names != [name] {
            throw .unexpected(offset: offset, expected: "a name")
        }
        try begin(
            TreeNode(parent: parent.directory, name: name, createdIndex: 0, modifiedIndex: 0))
    }

    private mutating func readMember(of last: inout Open) throws(JSONError) {
        switch try reader.memberName() {
        case "Value":
            if !reader.take(word: "null") { last.node.value = Array(try reader.text().utf8) }
        case "CreatedIndex": last.node.createdIndex = try reader.index()
        case "ModifiedIndex": last.node.modifiedIndex = try reader.index()
        case "ExpireTime":
            let end = RFC3339.nanoseconds(try reader.text()) ?? 0
            last.node.expires = end > V2Limits.expiryMax ? 0 : end
        case "Children" where !reader.take(word: "null"):
            guard !last.node.isDirectory else {
                throw .duplicate(offset: reader.offset, field: "Children")
            }
            try reader.expect("{")
            last.node.directory = directoryNumber()
            last.isInChildren = true
            last.isFirst = true
        case "Children": break
        default: try reader.skipValue()
        }
    }

    /// Assigns a number to the directory whose children are about to be read.
    private mutating func directoryNumber() -> Int64 {
        if open.count == 1 { return root?.rawValue ?? Self.cluster }
        defer { nextDirectory += 1 }
        return nextDirectory
    }
}

extension JSONReader {
    /// Whether the JSON object has another member; if not, consumes the closing brace.
    fileprivate mutating func hasMember(_ isFirst: inout Bool) throws(JSONError) -> Bool {
        if try take("}") { return false }
        if !isFirst { try expect(",") }
        isFirst = false
        return true
    }

    fileprivate mutating func memberName() throws(JSONError) -> String {
        let name = try text()
        try expect(":")
        return name
    }

    fileprivate mutating func index() throws(JSONError) -> Int64 {
        let start = offset
        guard let number = JSONNumber(try number())?.uint64, number < 1 << 62 else {
            throw .unexpected(offset: start, expected: "an index")
        }
        return Int64(number)
    }
}

/// Timestamps as Go writes them in JSON.
enum RFC3339 {
    /// Parses a timestamp into Unix nanoseconds; nil if it is malformed or outside the years 1970 to 2261.
    static func nanoseconds(_ text: String) -> Int64? {
        let bytes = Array(text.utf8)
        func number(_ range: Range<Int>) -> Int64? {
            guard range.upperBound <= bytes.count else { return nil }
            return Int64(String(decoding: bytes[range], as: UTF8.self))
        }
        guard let year = number(0..<4), let month = number(5..<7), let day = number(8..<10),
            let hour = number(11..<13), let minute = number(14..<16), let second = number(17..<19),
            year >= 1970, year < 2262, (1...12).contains(month)
        else { return nil }
        let days = UTCTime.daysSince1970(year: year, month: month, day: day)
        var seconds = days * 86_400 + hour * 3600 + minute * 60 + second
        var rest = bytes.dropFirst(19)
        var fraction: Int64 = 0
        if rest.first == UInt8(ascii: ".") {
            let digits = rest.dropFirst().prefix { (0x30...0x39).contains($0) }
            rest = rest.dropFirst(digits.count + 1)
            let padded = String(decoding: digits.prefix(9), as: UTF8.self)
            fraction = Int64(padded + String(repeating: "0", count: 9 - padded.utf8.count)) ?? 0
        }
        if let sign = rest.first, sign != UInt8(ascii: "Z"), rest.count == 6 {
            let zone = rest.startIndex
            guard let hours = number((zone + 1)..<(zone + 3)),
                let minutes = number((zone + 4)..<(zone + 6))
            else { return nil }
            seconds -= (sign == UInt8(ascii: "-") ? -1 : 1) * (hours * 3600 + minutes * 60)
        }
        return seconds * 1_000_000_000 + fraction
    }
}
