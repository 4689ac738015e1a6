// CompactionHash.swift: the checksum over the changes that a compaction takes apart, kept for HashKV.
// Belongs here: which changes count, and the row in `meta`. Never here: their bytes as etcd has them (Member), removing
// them (Compactor).
// Source: Rules.md M6. HashKV at the compacted revision stays what it was before: etcd hashes all that a
// compaction reads, and keeps the result in memory; here it is part of the store, the same on all members.

/// A checksum over all changes behind the revision that was compacted before, up to the compacted one.
///
/// What lies before them and still counts is in the store as long as no later revision is compacted. The compaction's
/// steps add to it before they remove anything. It counts for nothing if a release that does not know it has done one
/// of them: then `next` is behind the compaction's cursor.
public struct CompactionHash: Equatable, Sendable {
    /// The revision compacted before; -1 if there was none.
    public let previousRevision: Int64
    /// The compacted revision.
    public let revision: Int64
    /// The checksum so far.
    public private(set) var checksum = RunningChecksum()
    /// First packed revision that was not looked at.
    fileprivate var next: Int64

    private static let byteCount = 40

    /// Begins where the compaction begins.
    init(previousRevision: Int64, revision: Int64, start: Int64) {
        self.previousRevision = previousRevision
        self.revision = revision
        next = start
    }

    fileprivate init?(_ bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        let numbers = bytes.withUnsafeBytes { bytes in
            (0..<5).map {
                Int64(bigEndian: bytes.loadUnaligned(fromByteOffset: $0 * 8, as: Int64.self))
            }
        }
        previousRevision = numbers[0]
        revision = numbers[1]
        next = numbers[2]
        checksum = RunningChecksum(
            value: UInt32(truncatingIfNeeded: numbers[3]), byteCount: numbers[4])
    }

    fileprivate var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.byteCount)
        for number in [previousRevision, revision, next, Int64(checksum.value), checksum.byteCount] {
            withUnsafeBytes(of: number.bigEndian) { bytes.append(contentsOf: $0) }
        }
        return bytes
    }

    /// Whether a change has yet to be taken in.
    func lacks(_ position: PackedRevision) -> Bool { position.rawValue >= next }

    /// Takes in the next change, whose bytes `add` appends to the checksum.
    mutating func include(_ position: PackedRevision, _ add: (inout RunningChecksum) -> Void) {
        if position.main > previousRevision { add(&checksum) }
        next = position.rawValue + 1
    }

    /// Notes that there are no more changes.
    mutating func finish() {
        next = PackedRevision.last(of: revision).rawValue + 1
    }
}

extension MetaTable {
    /// The finished checksum of the compaction at `revision`; nil if there is none.
    public func compactionHash(at revision: Int64) throws(StorageError) -> CompactionHash? {
        try compactionHash(at: revision, reaching: PackedRevision.last(of: revision).rawValue + 1)
    }

    /// The checksum of the compaction at `revision` if it has every change before `next`.
    func compactionHash(at revision: Int64, reaching next: Int64) throws(StorageError)
        -> CompactionHash?
    {
        guard let bytes = try bytes(.compactionHash), let hash = CompactionHash(bytes),
            hash.revision == revision, hash.next >= next
        else { return nil }
        return hash
    }

    /// Keeps the checksum of the compaction that is under way.
    func set(_ hash: CompactionHash) throws(StorageError) {
        try set(.compactionHash, to: hash.encoded)
    }
}
