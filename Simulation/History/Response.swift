// Response.swift: the cluster's responses as recorded in a history.
// Belongs here: responses and refusals. Never here: requests (Request.swift).
// Source: etcd rpc.proto; Rules.md G2, G5, R, P, D, T, C, L.

/// A successful response.
public struct Response: Hashable, Sendable {
    /// The header's revision (G2, G5).
    public var revision: Int64
    /// The response without its header.
    public var body: ResponseBody

    /// Creates a response.
    public init(revision: Int64, _ body: ResponseBody) {
        self.revision = revision
        self.body = body
    }
}

/// A response without its header.
public indirect enum ResponseBody: Hashable, Sendable {
    /// A put's result; `previous` is nil if it was not requested or the key did not exist.
    case put(previous: KeyValue?)
    /// A read's result.
    case range(RangeResult)
    /// The number of deleted keys; `previous` is empty unless requested.
    case deleteRange(deleted: Int, previous: [KeyValue])
    /// Whether the transaction's comparisons held, and one response for each executed step.
    case txn(succeeded: Bool, answers: [ResponseBody])
    /// A compaction succeeded.
    case compact
    /// The lease's ID and granted TTL, in seconds.
    case leaseGrant(id: Int64, ttl: Int64)
    /// A lease was revoked.
    case leaseRevoke
    /// The lease's TTL in seconds, counted from when the keepalive was sent; 0 if the lease is gone (L3).
    case leaseKeepAlive(ttl: Int64)
    /// The remaining and granted TTLs in seconds; `ttl` is -1 if the lease is gone (L4).
    case leaseTimeToLive(ttl: Int64, granted: Int64)
}

/// The result of a read.
public struct RangeResult: Hashable, Sendable {
    /// The keys found, in key order; empty for a count-only read.
    public var keyValues: [KeyValue]
    /// The number of keys in the span, regardless of the limit (R5).
    public var count: Int
    /// Whether the limit truncated the result (R4).
    public var more: Bool

    /// Creates a result.
    public init(_ keyValues: [KeyValue], count: Int, more: Bool = false) {
        self.keyValues = keyValues
        self.count = count
        self.more = more
    }
}

/// An error that guarantees the call had no effect; any other error is recorded as an unknown outcome.
public enum Refusal: Hashable, Sendable {
    /// "required revision has been compacted" (R8, C1).
    case compacted
    /// "required revision is a future revision" (R8, C1).
    case futureRevision
    /// "requested lease not found" (P3, L2).
    case leaseNotFound
    /// "lease already exists" (L1).
    case leaseExists
    /// "key not found": a put with `ignoreValue` or `ignoreLease` on a missing key (P4).
    case keyNotFound
    /// Any other error that rules out an effect, such as a full store, a denied permission or an invalid request.
    case other(String)
}
