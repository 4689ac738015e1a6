// EtcdMembers.swift: the membership of an etcd cluster, as persisted by one member.
// Belongs here: the member buckets and later changes in the WAL. Never here: voting (MigrationVote.swift).
// Source: etcd's buckets `members` (id in hexadecimal, the member as JSON) and `members_removed`; raftpb.ConfChange
// and its context in entries of type 1; up to 3.5 also the tree of API v2: /0/members/ID/{raftAttributes,attributes},
// /0/removed_members/ID.

internal import Bolt
internal import Etcd
internal import Member
package import Storage
internal import V2Store

package struct EtcdMembers: Equatable, Sendable {
    /// Sorted by member ID.
    package private(set) var rows: [MemberRow] = []
    /// The sorted IDs of removed members, which can never rejoin (K5).
    private(set) var removed: [UInt64] = []

    init() {}

    init(_ bolt: BoltDatabase) throws(BoltError) {
        if let cursor = try bolt.bucket("members") {
            while try cursor.next() {
                do throws(JSONError) {
                    set(try EtcdMemberJSON(Array(cursor.value)).validatedRow())
                } catch {
                    throw .corrupt(page: cursor.pageNumber, reason: "a member: \(error)")
                }
            }
        }
        guard let cursor = try bolt.bucket("members_removed") else { return }
        while try cursor.next() {
            guard let id = UInt64(String(decoding: cursor.key, as: UTF8.self), radix: 16) else {
                throw .corrupt(page: cursor.pageNumber, reason: "a removed member without an id")
            }
            remove(id)
        }
    }

    /// Reads the membership from etcd's internal subtree of the v2 store.
    ///
    /// - Parameter nodes: the subtree's nodes; the parent of the top-level ones is `EtcdV2Nodes.cluster`.
    init(tree nodes: [TreeNode]) throws(JSONError) {
        let children = Dictionary(grouping: nodes, by: \.parent)
        func directory(_ name: String) -> [TreeNode] {
            let node = children[EtcdV2Nodes.cluster]?.first { $0.name.elementsEqual(name.utf8) }
            return node.flatMap { children[$0.directory] } ?? []
        }
        for node in directory("members") {
            var text = EtcdMemberJSON(id: Self.id(node.name))
            for attribute in children[node.directory] ?? [] { try text.read(attribute.value) }
            set(try text.validatedRow())
        }
        for node in directory("removed_members") { remove(Self.id(node.name)) }
    }

    private static func id(_ name: some Collection<UInt8>) -> UInt64 {
        UInt64(String(decoding: name, as: UTF8.self), radix: 16) ?? 0
    }

    /// Fills empty names and client URLs from the same members in `others`.
    mutating func fillMissing(from others: EtcdMembers) {
        for index in rows.indices {
            guard let other = others.rows.first(where: { $0.id == rows[index].id }) else {
                continue
            }
            if rows[index].name.isEmpty { rows[index].name = other.name }
            if rows[index].clientURLs.isEmpty { rows[index].clientURLs = other.clientURLs }
        }
    }

    /// Applies a v2 request in which a member publishes its name and client URLs; ignores other requests.
    mutating func apply(_ request: EtcdV2Request) throws(JSONError) {
        let names = V2Path(.keys, text: request.path.array).names
        // Check the root, too: client keys are under another root and may have the same path.
        guard names.count == 4, names[0].elementsEqual("0".utf8),
            names[1].elementsEqual("members".utf8), names[3].elementsEqual("attributes".utf8),
            let index = rows.firstIndex(where: { $0.id == Self.id(names[2]) })
        else { return }
        var text = EtcdMemberJSON(id: rows[index].id)
        try text.read(request.value.array)
        rows[index].name = text.row.name
        rows[index].clientURLs = text.row.clientURLs
    }

    /// Applies a membership change from the WAL, which the database may already reflect.
    ///
    /// - Throws: `JSONError` if the change's context is malformed.
    mutating func apply(_ change: EtcdMemberChange) throws(JSONError) {
        switch change.kind {
        case EtcdMemberChange.removal: remove(change.memberID)
        case EtcdMemberChange.addition, EtcdMemberChange.addedLearner, EtcdMemberChange.update:
            let text = try EtcdMemberJSON(change.context.array)
            let row = try text.validatedRow()
            guard !removed.contains(row.id) else { return }
            guard let index = rows.firstIndex(where: { $0.id == row.id }) else { return set(row) }
            if text.isPromotion { return rows[index].role = .voter }
            // The name and client URLs are published by the member itself, in separate requests.
            rows[index].peerURLs = row.peerURLs
        default: return
        }
    }

    private mutating func set(_ row: MemberRow) {
        rows.removeAll { $0.id == row.id }
        rows.append(row)
        rows.sort { $0.id < $1.id }
    }

    private mutating func remove(_ id: UInt64) {
        rows.removeAll { $0.id == id }
        guard !removed.contains(id) else { return }
        removed.append(id)
        removed.sort()
    }
}

/// A membership change in etcd's WAL (raftpb.ConfChange).
struct EtcdMemberChange: FieldMessage {
    static let addition: Int32 = 0
    static let removal: Int32 = 1
    static let update: Int32 = 2
    static let addedLearner: Int32 = 3

    var kind: Int32 = 0
    var memberID: UInt64 = 0
    var context = Bytes()

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &kind)
        try fields.field(3, &memberID)
        try fields.field(4, &context)
    }
}

private struct EtcdMemberJSON {
    private(set) var row: MemberRow
    /// Whether the enclosing membership change promotes a learner.
    private(set) var isPromotion = false

    init(id: UInt64) {
        row = MemberRow(id: id, name: "", peerURLs: [], clientURLs: [], role: .voter)
    }

    init(_ bytes: [UInt8]) throws(JSONError) {
        self.init(id: 0)
        try read(bytes)
    }

    func validatedRow() throws(JSONError) -> MemberRow {
        guard row.id != 0 else { throw .unexpected(offset: 0, expected: "a member's id") }
        return row
    }

    /// Merges the fields of a JSON object into `row`.
    mutating func read(_ bytes: [UInt8]) throws(JSONError) {
        var reader = JSONReader(bytes)
        try reader.open("{")
        var isFirst = true
        while try reader.hasNext("}", isFirst: isFirst) {
            isFirst = false
            let name = try reader.text()
            try reader.expect(":")
            switch name {
            case "id": row.id = try Self.id(&reader)
            case "name": row.name = try reader.text()
            case "peerURLs": row.peerURLs = try Self.texts(&reader)
            case "clientURLs": row.clientURLs = try Self.texts(&reader)
            case "isLearner": row.role = try Self.flag(&reader) ? .learner : .voter
            case "isPromote": isPromotion = try Self.flag(&reader)
            default: try reader.skipValue()
            }
        }
    }

    private static func id(_ reader: inout JSONReader) throws(JSONError) -> UInt64 {
        let offset = reader.offset
        guard let id = JSONNumber(try reader.number())?.uint64 else {
            throw .unexpected(offset: offset, expected: "an id")
        }
        return id
    }

    private static func flag(_ reader: inout JSONReader) throws(JSONError) -> Bool {
        if reader.take(word: "true") { return true }
        guard reader.take(word: "false") else {
            throw .unexpected(offset: reader.offset, expected: "true or false")
        }
        return false
    }

    private static func texts(_ reader: inout JSONReader) throws(JSONError) -> [String] {
        guard !reader.take(word: "null") else { return [] }
        try reader.open("[")
        var texts: [String] = []
        while try reader.hasNext("]", isFirst: texts.isEmpty) { texts.append(try reader.text()) }
        return texts
    }
}
