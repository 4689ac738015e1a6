// CallMetadata.swift: the request headers that etcd's services read, and information about the client.
// Belongs here: plain values. Never here: header parsing (RequestHeaders.swift).
// Source: Rules.md G10, G11.

/// The call metadata that the services use; all other headers are discarded.
public struct CallMetadata: Sendable {
    /// The auth token under the key `token`.
    public var token: String?
    /// The auth token under the key `authorization`.
    public var authorization: String?
    /// Whether `hasleader: true` was sent: the call must fail when there is no leader.
    public var hasLeader = false
    /// The version of the client library.
    public var clientAPIVersion: String?
    /// Whether the client's version header was invalid UTF-8.
    public var hasMalformedClientAPIVersion = false

    /// Makes empty metadata.
    public init() {}
}

/// Counts the pending requests of one connection; confined to the connection's event loop.
public final class ConnectionLoad: @unchecked Sendable {
    // Guarded by the connection's event loop.

    /// The number of pending requests.
    public var requestCount = 0
    /// The encoded size of the pending requests.
    public var byteCount = 0
    /// The number of lease keepalives waiting for the replica.
    package var keepAliveCount = 0
    /// Identifies the connection within its member, for fair queuing; 0 until its first write.
    package var number: UInt64 = 0
    /// The server's usage statistics for this connection's client.
    package var account: AnyObject?
    /// How fast the client reads its responses.
    package var reading = ReadMeter()

    /// Creates the counters of a new connection.
    public init() {}
}

/// The remote end of a connection.
public struct PeerInfo: Sendable {
    /// Address and port, as `10.0.0.7:41234` or `[::1]:41234`.
    public var address: String
    /// The common name of the verified client certificate.
    public var certificateCommonName: String?
    /// The key digest of the CA at the end of that certificate's chain; nil without a certificate.
    package var certificateIssuer: String?
    /// Whether that certificate is from a CA that is trusted only for the names of users.
    package var isGuest = false
    /// Nil unless the member manages a CA.
    package var managedRights: ConnectionRights?
    /// Whether the connection is TLS.
    public var isTLS: Bool
    /// The connection's pending requests; all copies of this value share the counters.
    public let load = ConnectionLoad()

    /// What the connection's certificate allows at present.
    package var rights: Rights { managedRights?.current ?? .operator }

    /// Describes a peer.
    public init(address: String, certificateCommonName: String? = nil, isTLS: Bool = false) {
        self.address = address
        self.certificateCommonName = certificateCommonName
        self.isTLS = isTLS
    }
}
