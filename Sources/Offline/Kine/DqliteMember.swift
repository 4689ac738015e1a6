// DqliteMember.swift: the nodes of a dqlite cluster, as recorded in its log and snapshots.
// Belongs here: the configuration's encoding. Never here: cluster.yaml, which is only a hint.
// Source: dqlite, raft/configuration.c. In bytes: format 1, count 8; per node: id 8, NUL-terminated address, role 1.

internal import Bolt

/// A node of the old cluster.
struct DqliteMember: Equatable {
    static let voter: UInt8 = 1

    var id: UInt64
    var address: String
    /// 0 stand-by, 1 voter, 2 spare.
    var role: UInt8

    /// A size limit far above any real configuration.
    static let listBytesMax = 1 << 20

    /// Decodes a Raft configuration; nil if it is malformed.
    static func list(in bytes: [UInt8]) -> [DqliteMember]? {
        guard bytes.count >= 9, bytes[0] == 1 else { return nil }
        let count = bytes.withUnsafeBytes { $0.boltInteger(at: 1, as: UInt64.self) }
        var members: [DqliteMember] = []
        var rest = bytes[9...]
        // Each node takes at least ten bytes, so the input bounds the loop even if `count` is corrupt.
        while UInt64(members.count) < count {
            guard rest.count >= 10, let end = rest[(rest.startIndex + 8)...].firstIndex(of: 0),
                end + 1 < rest.endIndex
            else { return nil }
            let id = rest.withUnsafeBytes { $0.boltInteger(at: 0, as: UInt64.self) }
            let address = String(decoding: rest[(rest.startIndex + 8)..<end], as: UTF8.self)
            members.append(DqliteMember(id: id, address: address, role: rest[end + 1]))
            rest = rest[(end + 2)...]
        }
        return members
    }
}
