// PeerURL.swift: where another member listens.
// Belongs here: the parts of its URL. Never here: parsing (EndpointURL.swift), who is a member (Raft).

/// Where another member listens.
public struct PeerURL: Equatable, Sendable, CustomStringConvertible {
    /// Whether the URL is https.
    public var isTLS: Bool
    /// A host name or an IP address without brackets, or the path of a Unix socket.
    public var host: String
    /// The TCP port; 0 for a Unix socket.
    public var port: Int
    /// Whether `host` is the path of a Unix socket.
    public var isUnix: Bool
    /// The IP address to dial instead of resolving `host`; nil uses any address of the host.
    public var address: String?

    /// Creates a URL from its parts.
    public init(isTLS: Bool, host: String, port: Int, isUnix: Bool = false) {
        self.isTLS = isTLS
        self.host = host
        self.port = port
        self.isUnix = isUnix
    }

    /// The URL as text.
    public var description: String {
        guard !isUnix else { return "\(isTLS ? "unixs" : "unix")://\(host)" }
        let hostText = host.contains(":") ? "[\(host)]" : host
        return "\(isTLS ? "https" : "http")://\(hostText):\(port)"
    }

    /// The host that the peer's certificate must match; as in etcd, a Unix socket's file is named HOST:PORT.
    var certifiedHost: String {
        guard isUnix, let colon = host.lastIndex(of: ":") else { return host }
        return String(host[..<colon])
    }
}
