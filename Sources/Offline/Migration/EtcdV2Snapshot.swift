// EtcdV2Snapshot.swift: the tree of etcd's API v2, as a member saves it: JSON.
// Belongs here: its form, and rows made of it. Never here: finding the file (EtcdV2Keys.swift), changes (Member/V2).
// Source: etcd 3.5, v2store: {"Root": node, "CurrentIndex": number, …}; a node has CreatedIndex, ModifiedIndex,
// ExpireTime, Value, and Children: nodes by name, null for a key.

internal import Etcd
internal import Formatting
internal import Member
internal import Storage

/// A saved tree that was read whole once.
struct EtcdV2Snapshot {
    /// Of its last change.
    private(set) var index: Int64 = 0
    /// What etcd itself keeps there: who its members are.
    private(set) var clusterNodes: [TreeNode] = []
    /// All nodes, each behind those that lie in it.
    private(set) var nodes: EtcdV2Nodes?

    /// The release that all members had at least; empty if it does not say.
    var version: [UInt8] {
        let node = clusterNodes.first {
            $0.parent == EtcdV2Nodes.cluster && $0.name.elementsEqual("version".utf8)
        }
        return node?.value ?? []
    }

    /// An empty one, as a new member has it.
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

/// Reads one node after the other; what is open is kept as a list, not on the stack.
struct EtcdV2Nodes {
    /// A node whose end was not read yet.
    private struct Open {
        var node: TreeNode
        /// Whether its children are being read.
        var isInChildren = false
        var isFirst = true
    }

    private(set) var reader: JSONReader
    /// Which of the clients' trees the last node is in; nil for that of etcd itself.
    private(set) var root: V2Path.Root?
    /// The number of the directory that etcd's own tree lies in.
    static let cluster: Int64 = 3
    private var open: [Open] = []
    private var hasBegun = false
    private var nextDirectory = V2Limits.firstDirectory

    /// - Parameter reader: stands before etcd's root.
    fileprivate init(_ reader: JSONReader) { self.reader = reader }

    /// The next node; nil at the end.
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
                    (last.isInChildren, last.isFirst) = (false, false)
                    open.append(last)
                }
                continue
            }
            guard hasMore else {
                // The roots themselves are no rows.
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
        } else if V2Path(.keys, name).names != [name] {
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
            (last.isInChildren, last.isFirst) = (true, true)
        case "Children": break
        default: try reader.skipValue()
        }
    }

    /// The number of the directory whose children come next.
    private mutating func directoryNumber() -> Int64 {
        if open.count == 1 { return root?.rawValue ?? Self.cluster }
        defer { nextDirectory += 1 }
        return nextDirectory
    }
}

extension JSONReader {
    /// Whether another member of an object follows; else its end is taken.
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

/// Times as Go writes them into JSON.
enum RFC3339 {
    /// Nanoseconds since 1970; nil for what is none, or lies before.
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
