// HistoryStamps.swift: the replicated record by which a member recognizes a snapshot of another history.
// Belongs here: its encoding, and the comparison. Never here: when stamps advance (StampSchedule.swift).
// Source: Replication.md, "Conflicting histories"; Formats.md, "Storage format".

internal import Raft
internal import Storage

/// One stamp per member, which advances only while that member acknowledges the log.
struct HistoryStamps: Equatable {
    struct Stamp: Equatable {
        let member: MemberID
        let count: UInt64
        /// Distinguishes stamps with the same count in two histories.
        let nonce: UInt64
    }

    private static let stampBytes = 24

    private var stamps: [Stamp]
    private let members: [MemberID]

    /// Reads the stamps of the current members; a store that only older releases have led has none.
    init(storedOn connection: Connection) throws(StorageError) {
        let bytes = try MetaTable(connection: connection).bytes(.historyStamps) ?? []
        guard bytes.count.isMultiple(of: Self.stampBytes) else {
            throw .incompatible(file: "db", found: "history stamps that cannot be decoded")
        }
        func word(at offset: Int) -> UInt64 {
            bytes[offset..<offset + 8].reduce(0) { $0 << 8 | UInt64($1) }
        }
        let members = try MemberTable(connection: connection).all().map(\.member)
        let stored = stride(from: 0, to: bytes.count, by: Self.stampBytes).map {
            Stamp(member: MemberID(word(at: $0)), count: word(at: $0 + 8), nonce: word(at: $0 + 16))
        }
        self.members = members
        stamps = stored.filter { members.contains($0.member) }
    }

    func store(on connection: Connection) throws(StorageError) {
        let words = stamps.flatMap { [$0.member.rawValue, $0.count, $0.nonce] }
        try MetaTable(connection: connection).set(
            .historyStamps, to: words.flatMap(EtcdNumber.bytes))
    }

    subscript(member: MemberID) -> Stamp? { stamps.first { $0.member == member } }

    /// The members whose stamps last advanced in another batch than that of `member`.
    func members(outOfStepWith member: MemberID) -> [MemberID] {
        members.filter { self[$0]?.nonce != self[member]?.nonce }
    }

    mutating func advance(_ advancing: [MemberID], nonce: UInt64) {
        stamps = members.compactMap { member in
            guard advancing.contains(member) else { return self[member] }
            return Stamp(member: member, count: (self[member]?.count ?? 0) + 1, nonce: nonce)
        }
    }

    /// Whether a state at the same or a later log index cannot have followed from this one.
    func isContradicted(by later: HistoryStamps) -> Bool {
        stamps.contains { own in
            guard let other = later[own.member] else { return later.members.contains(own.member) }
            return other.count <= own.count && other != own
        }
    }
}
