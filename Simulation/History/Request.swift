// Request.swift: client requests as recorded in a history.
// Belongs here: the calls that checkers understand. Never here: responses (Response.swift).
// Source: etcd rpc.proto; Rules.md R, P, D, T, C, L.

/// One unary call; `ResponseBody` has a case of the same name for each.
public enum Request: Hashable, Sendable {
    /// Write a key.
    case put(Put)
    /// Read keys.
    case range(RangeRead)
    /// Delete keys.
    case deleteRange(DeleteRange)
    /// Execute one of two lists of steps atomically, depending on comparisons.
    case txn(Txn)
    /// Discard the history below this revision.
    case compact(revision: Int64)
    /// Grant a lease; `id` 0 lets the server choose, and `ttl` is the requested TTL in seconds.
    case leaseGrant(id: Int64, ttl: Int64)
    /// Revoke a lease and delete its keys.
    case leaseRevoke(id: Int64)
    /// Renew a lease to its full TTL.
    case leaseKeepAlive(id: Int64)
    /// Query a lease's remaining TTL.
    case leaseTimeToLive(id: Int64)
}

/// A write of one key (etcd rpc.proto, PutRequest).
public struct Put: Hashable, Sendable {
    /// The key.
    public var key: [UInt8]
    /// The value.
    public var value: [UInt8]
    /// The lease to attach; 0 detaches the key from its lease.
    public var lease: Int64
    /// Whether the response includes the previous key-value pair.
    public var previous: Bool
    /// Keep the current value; fails if the key does not exist (P4).
    public var ignoreValue: Bool
    /// Keep the current lease; fails if the key does not exist (P4).
    public var ignoreLease: Bool

    /// Creates a put.
    public init(
        _ key: [UInt8], _ value: [UInt8], lease: Int64 = 0, previous: Bool = false,
        ignoreValue: Bool = false, ignoreLease: Bool = false
    ) {
        self.key = key
        self.value = value
        self.lease = lease
        self.previous = previous
        self.ignoreValue = ignoreValue
        self.ignoreLease = ignoreLease
    }
}

/// A read in key order (etcd rpc.proto, RangeRequest without sorting and filters).
public struct RangeRead: Hashable, Sendable {
    /// The keys to read.
    public var span: KeySpan
    /// The revision to read at; 0 for the current one.
    public var revision: Int64
    /// Whether the member may respond from its local state, however stale.
    public var serializable: Bool
    /// The maximum number of keys to return; 0 for no limit.
    public var limit: Int
    /// Return only the count (R6).
    public var countOnly: Bool
    /// Omit values from the response (R7).
    public var keysOnly: Bool

    /// Creates a read, by default linearizable and at the current revision.
    public init(
        _ span: KeySpan, revision: Int64 = 0, serializable: Bool = false, limit: Int = 0,
        countOnly: Bool = false, keysOnly: Bool = false
    ) {
        self.span = span
        self.revision = revision
        self.serializable = serializable
        self.limit = limit
        self.countOnly = countOnly
        self.keysOnly = keysOnly
    }
}

/// A deletion of all keys in a span (etcd rpc.proto, DeleteRangeRequest).
public struct DeleteRange: Hashable, Sendable {
    /// The keys to delete.
    public var span: KeySpan
    /// Whether the response includes the deleted key-value pairs.
    public var previous: Bool

    /// Creates a deletion.
    public init(_ span: KeySpan, previous: Bool = false) {
        self.span = span
        self.previous = previous
    }
}

/// A transaction (etcd rpc.proto, TxnRequest).
public struct Txn: Hashable, Sendable {
    /// The comparisons that select the branch.
    public var compares: [Compare]
    /// Executed if all comparisons hold.
    public var success: [TxnStep]
    /// Executed if any comparison fails.
    public var failure: [TxnStep]

    /// Creates a transaction; without comparisons, `success` is executed.
    public init(compares: [Compare] = [], success: [TxnStep], failure: [TxnStep] = []) {
        self.compares = compares
        self.success = success
        self.failure = failure
    }
}

/// One step of a transaction.
public indirect enum TxnStep: Hashable, Sendable {
    /// Write a key; a transaction may write each key at most once.
    case put(Put)
    /// Read keys, including the changes of earlier steps.
    case range(RangeRead)
    /// Delete keys.
    case deleteRange(DeleteRange)
    /// Execute a nested transaction.
    case txn(Txn)
}

/// A transaction's comparison, with the stored field on the left and the operand on the right (T8, T10).
public struct Compare: Hashable, Sendable {
    /// The comparison operator.
    public enum Relation: Hashable, Sendable, CaseIterable {
        /// The stored field equals the operand.
        case equal
        /// The stored field is greater than the operand.
        case greater
        /// The stored field is less than the operand.
        case less
        /// The stored field differs from the operand.
        case notEqual
    }

    /// The field to compare, with the value to compare it to.
    public enum Operand: Hashable, Sendable {
        /// The key's version; 0 if the key does not exist.
        case version(Int64)
        /// The key's create revision; 0 if the key does not exist.
        case createRevision(Int64)
        /// The revision of the key's last change; 0 if the key does not exist.
        case modRevision(Int64)
        /// The ID of the key's lease.
        case lease(Int64)
        /// The value.
        case value([UInt8])
    }

    /// The keys to compare; the comparison must hold for each.
    public var span: KeySpan
    /// The comparison operator.
    public var relation: Relation
    /// The field to compare, with the value to compare it to.
    public var operand: Operand

    /// Creates a comparison.
    public init(_ span: KeySpan, _ relation: Relation, _ operand: Operand) {
        self.span = span
        self.relation = relation
        self.operand = operand
    }
}
