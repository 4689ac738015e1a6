// RPCMethod.swift: Transport's description of an RPC method: its path, streaming kind and lifetime.
// Belongs here: the description. Never here: the lookup (MethodTable.swift), message types (Etcd/Wire).

/// How many messages each side of a method sends.
public enum RPCKind: Sendable {
    /// One request, one reply.
    case unary
    /// One request, any number of replies.
    case serverStream
    /// Any number of requests and replies, in any order.
    case bidi
}

/// An RPC method that the server implements.
public struct RPCMethod: Sendable {
    /// The `:path` of its calls, such as `/etcdserverpb.KV/Range`.
    public var path: String
    /// How many messages each side sends.
    public var kind: RPCKind
    /// Whether calls may stay open indefinitely; a draining listener cancels such calls.
    public var isLongLived: Bool
    /// Whether calls are served even while the server turns clients away.
    public var isDiagnostic: Bool

    /// Describes a method.
    public init(path: String, kind: RPCKind, isLongLived: Bool = false, isDiagnostic: Bool = false)
    {
        self.path = path
        self.kind = kind
        self.isLongLived = isLongLived
        self.isDiagnostic = isDiagnostic
    }
}
