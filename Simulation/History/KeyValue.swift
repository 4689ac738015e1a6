// KeyValue.swift: keys, values and ranges of keys as clients see them.
// Belongs here: value types. Never here: store semantics (ModelStore.swift).
// Source: etcd kv.proto, KeyValue; Rules.md R1.

/// A key with its value and metadata (etcd kv.proto, KeyValue).
public struct KeyValue: Hashable, Sendable {
    /// The key.
    public var key: [UInt8]
    /// The value.
    public var value: [UInt8]
    /// The revision at which the key was last created.
    public var createRevision: Int64
    /// The revision of the newest change.
    public var modRevision: Int64
    /// The number of writes since the key was created, starting at 1.
    public var version: Int64
    /// The ID of the attached lease; 0 for none.
    public var lease: Int64

    /// Creates a key-value pair.
    public init(
        key: [UInt8], value: [UInt8], createRevision: Int64, modRevision: Int64, version: Int64,
        lease: Int64 = 0
    ) {
        self.key = key
        self.value = value
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.lease = lease
    }
}

/// A key or a range of keys, in etcd's encoding (R1, R2).
public struct KeySpan: Hashable, Sendable {
    /// The first key.
    public var key: [UInt8]
    /// The exclusive end; empty means the single key, and one zero byte means no upper bound.
    public var end: [UInt8]

    /// Creates a single key, or the range from `key` up to but excluding `end`.
    public init(_ key: [UInt8], end: [UInt8] = []) {
        self.key = key
        self.end = end
    }

    /// All keys.
    public static let everything = KeySpan([0], end: [0])

    /// Whether the span contains the key.
    public func contains(_ other: [UInt8]) -> Bool {
        if end.isEmpty { return other == key }
        if other.lexicographicallyPrecedes(key) { return false }
        return end == [0] || other.lexicographicallyPrecedes(end)
    }
}
