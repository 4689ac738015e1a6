// CompactionHash.swift: the checksum over the changes in a compacted range, kept for HashKV.
// Belongs here: which changes are hashed, and the row in `meta`. Never here: etcd's encoding of a change (Member),
// removing changes (Compactor.swift).
// Source: Rules.md M6. HashKV at the compacted revision must return the same hash as before the compaction, although
// the hashed rows are then gone. etcd therefore hashes everything that a compaction reads, and keeps the result in
// memory. Martlet stores the result in the database, so that it is the same on all members.

/// A checksum over all changes after `previousRevision`, up to and including `revision`.
///
/// HashKV also covers the changes up to `previousRevision` that survive this compaction. They are not part of this
/// checksum, because HashKV can still read them from the store until the next compaction.
///
/// A compaction runs in steps, and each step hashes changes before they are removed. If a leader of an older release
/// runs steps without hashing, `next` falls behind the compaction's stored position. That gap invalidates the checksum.
public struct CompactionHash: Equatable, Sendable {
    /// The previously compacted revision; -1 if there was none.
    public let previousRevision: Int64
    /// The compacted revision.
    public let revision: Int64
    /// The checksum so far.
    public private(set) var checksum = RunningChecksum()
    /// The position (`PackedRevision.rawValue`) of the first change that has not been processed.
    fileprivate var next: Int64

    private static let byteCount = 40

    /// - Parameter start: the packed revision at which the compaction starts.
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
        for number in [previousRevision, revision, next, Int64(checksum.value), checksum.byteCount]
        {
            withUnsafeBytes(of: number.bigEndian) { bytes.append(contentsOf: $0) }
        }
        return bytes
    }

    /// Whether the change at `position` has not been processed yet.
    func isUnprocessed(_ position: PackedRevision) -> Bool { position.rawValue >= next }

    /// Processes the next change: if it is after `previousRevision`, calls `add` to append its bytes to the checksum.
    mutating func include(_ position: PackedRevision, _ add: (inout RunningChecksum) -> Void) {
        if position.main > previousRevision { add(&checksum) }
        next = position.rawValue + 1
    }

    mutating func finish() {
        next = PackedRevision.last(of: revision).rawValue + 1
    }
}

extension MetaTable {
    /// The finished checksum of the compaction at `revision`; nil if there is none.
    public func compactionHash(at revision: Int64) throws(StorageError) -> CompactionHash? {
        try compactionHash(at: revision, reaching: PackedRevision.last(of: revision).rawValue + 1)
    }

    /// The checksum of the compaction at `revision`, if it covers every change before `next`.
    func compactionHash(at revision: Int64, reaching next: Int64) throws(StorageError)
        -> CompactionHash?
    {
        guard let bytes = try bytes(.compactionHash), let hash = CompactionHash(bytes),
            hash.revision == revision, hash.next >= next
        else { return nil }
        return hash
    }

    func set(_ hash: CompactionHash) throws(StorageError) {
        try set(.compactionHash, to: hash.encoded)
    }
}
