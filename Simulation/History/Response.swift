// Response.swift: what the cluster answered.
// Belongs here: answers and refusals. Never here: what was asked (Request.swift).
// Source: etcd rpc.proto; Rules.md G2, G5, R, P, D, T, C, L.

/// An answer with the revision of its header.
public struct Response: Hashable, Sendable {
    /// The header's revision (G2, G5).
    public var revision: Int64
    /// What it says beside its header.
    public var body: ResponseBody

    /// An answer.
    public init(revision: Int64, _ body: ResponseBody) {
        self.revision = revision
        self.body = body
    }
}

/// What an answer says beside its header.
public indirect enum ResponseBody: Hashable, Sendable {
    /// Of a put; `previous` is nil where none was asked for, or none was there.
    case put(previous: KeyValue?)
    /// Of a read.
    case range(RangeResult)
    /// Of a removal, with how many keys it removed; `previous` is empty where none was asked for.
    case deleteRange(deleted: Int, previous: [KeyValue])
    /// Of a transaction: whether its conditions held, and one answer for each step that was taken.
    case txn(succeeded: Bool, answers: [ResponseBody])
    /// Of a compaction.
    case compact
    /// The lease's number and its true time to live, in seconds.
    case leaseGrant(id: Int64, ttl: Int64)
    /// Of the end of a lease.
    case leaseRevoke
    /// Of a keep-alive: the seconds that the lease has from its sending on; 0 where the lease is gone (L3).
    case leaseKeepAlive(ttl: Int64)
    /// Of a question for a lease: the seconds that are left, -1 where the lease is gone (L4), and those granted.
    case leaseTimeToLive(ttl: Int64, granted: Int64)
}

/// What a read found.
public struct RangeResult: Hashable, Sendable {
    /// In key order; empty for a count.
    public var keyValues: [KeyValue]
    /// How many keys the span holds, whatever the limit (R5).
    public var count: Int
    /// Whether the limit left some out (R4).
    public var more: Bool

    /// What a read found.
    public init(_ keyValues: [KeyValue], count: Int, more: Bool = false) {
        self.keyValues = keyValues
        self.count = count
        self.more = more
    }
}

/// Why a call certainly did nothing.
///
/// An error after which the call may have been applied is no refusal but an unknown outcome.
public enum Refusal: Hashable, Sendable {
    /// "required revision has been compacted" (R8, C1).
    case compacted
    /// "required revision is a future revision" (R8, C1).
    case futureRevision
    /// "requested lease not found" (P3, L2).
    case leaseNotFound
    /// "lease already exists" (L1).
    case leaseExists
    /// "key not found": a put that keeps what is not there (P4).
    case keyNotFound
    /// Anything else: overload, a full store, no leader, a form that is not allowed.
    case other(String)
}
