// VoteRecord.swift: what the store keeps about votes besides the roles in the member table.
// Belongs here: the values and their encoding. Never here: when they change (VoteManager.swift).
// Source: Replication.md, "Moving votes".

internal import Raft
internal import Storage

struct VoteRecord: Equatable {
    /// The members that allowed votes to move when a leader last heard from them; a dead one cannot say it again.
    var supporters: [MemberID] = []
    /// Likewise, the members that would finish a joint change if they were elected during it.
    var jointSupporters: [MemberID] = []
    /// The voters before the joint change in progress; the member table already has the new ones.
    var outgoingVoters: [MemberID] = []
}

extension VoteRecord {
    init(_ meta: MetaTable) throws(StorageError) {
        func members(_ name: MetaTable.Name) throws(StorageError) -> [MemberID] {
            String(decoding: try meta.bytes(name) ?? [], as: UTF8.self).split(separator: ",")
                .compactMap { UInt64($0, radix: 16) }.map { MemberID($0) }
        }
        supporters = try members(.spareSupporters)
        jointSupporters = try members(.jointSupporters)
        outgoingVoters = try members(.outgoingVoters)
    }

    func store(in meta: MetaTable) throws(StorageError) {
        func set(_ name: MetaTable.Name, to members: [MemberID]) throws(StorageError) {
            guard !members.isEmpty else { return try meta.remove(name) }
            let text = members.map { String($0.rawValue, radix: 16) }.joined(separator: ",")
            try meta.set(name, to: Array(text.utf8))
        }
        try set(.spareSupporters, to: supporters)
        try set(.jointSupporters, to: jointSupporters)
        try set(.outgoingVoters, to: outgoingVoters)
    }
}

extension Membership {
    /// Reads the Raft configuration of a stored state.
    ///
    /// An older release ignores the outgoing voters, and may leave them behind. Both are safe: they are stored by a
    /// committed entry, after which the new voters may decide alone, and a joint quorum is a quorum of those too.
    init(storedOn connection: Connection) throws(StorageError) {
        let target = Membership(try MemberTable(connection: connection).all())
        let outgoing = try VoteRecord(MetaTable(connection: connection)).outgoingVoters
        let isJoint = !outgoing.isEmpty && outgoing.allSatisfy(target.contains)
        self = isJoint ? Membership(voters: outgoing).next(toward: target) : target
    }
}
