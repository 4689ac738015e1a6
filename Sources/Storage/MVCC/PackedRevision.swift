// PackedRevision.swift: a change's main revision and sub-revision, packed into one integer.
// Belongs here: packing. Never here: which revision comes next (KeyWriter.swift).
// Source: Rules.md S2 (sub-revision). Packed into one integer, the pair can be the rowid of the table `log`.

/// The position of a change in the history: main revision in the high 43 bits, sub-revision in the low 20.
///
/// As in etcd, each request that changes keys gets the next main revision, and its changes get consecutive
/// sub-revisions. Packed values sort like (main, sub) pairs. 0 means "none".
public struct PackedRevision: Hashable, Comparable, Sendable {
    package static let subBits: Int64 = 20
    /// The maximum number of changes in one request.
    public static let changesPerRequestMax = 1 << Int(subBits)

    /// The value stored as the rowid of table `log`.
    public let rawValue: Int64

    /// Wraps a stored value.
    public init(rawValue: Int64) {
        self.rawValue = rawValue
    }

    /// Packs a main revision and a sub-revision, which must be below `changesPerRequestMax`.
    public init(main: Int64, sub: Int64 = 0) {
        precondition(main >= 0 && main < 1 << 43, "main revision \(main) is out of range")
        precondition(sub >= 0 && sub < 1 << Self.subBits, "sub-revision \(sub) is out of range")
        rawValue = main << Self.subBits | sub
    }

    /// The highest packed revision within a main revision.
    public static func last(of main: Int64) -> PackedRevision {
        PackedRevision(main: main, sub: 1 << subBits - 1)
    }

    /// The main revision.
    public var main: Int64 { rawValue >> Self.subBits }
    /// The sub-revision: the index of the change within its request, from 0.
    public var sub: Int64 { rawValue & (1 << Self.subBits - 1) }

    /// Orders by main revision, then by sub-revision.
    public static func < (left: PackedRevision, right: PackedRevision) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// A key's metadata as of one change, without its value.
public struct KeyRecord: Equatable, Sendable {
    /// The revision of the change.
    public var revision: PackedRevision
    /// The main revision at which the key was last created; in a tombstone, that of the deleted key, or 0 if unknown.
    public var createRevision: Int64
    /// The number of puts since the key was last created; 0 marks a tombstone.
    public var version: Int64
    /// The lease to which the key is attached; 0 for none.
    public var lease: Int64

    /// Creates a record.
    public init(revision: PackedRevision, createRevision: Int64, version: Int64, lease: Int64) {
        self.revision = revision
        self.createRevision = createRevision
        self.version = version
        self.lease = lease
    }

    /// The record that a Txn's comparisons use for a key that does not exist (Rules.md T8).
    public static let missing = KeyRecord(
        revision: PackedRevision(rawValue: 0), createRevision: 0, version: 0, lease: 0)

    /// Whether the key exists, that is, the record is not a tombstone.
    public var isLive: Bool { version > 0 }
}
