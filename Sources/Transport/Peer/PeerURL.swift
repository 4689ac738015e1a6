// PeerURL.swift: where another member listens.
// Belongs here: the parts of its URL. Never here: parsing (EndpointURL.swift), who is a member (Raft).

/// Where another member listens.
public struct PeerURL: Equatable, Sendable, CustomStringConvertible {
    /// Whether the URL is https.
    public var isTLS: Bool
    /// A host name or an IP address, without brackets; of a Unix socket the path of its file.
    public var host: String
    /// The TCP port; 0 for a Unix socket.
    public var port: Int
    /// Whether the place is a Unix socket.
    public var isUnix: Bool
    /// Which address of the host is meant; nil for any.
    public var address: String?

    /// Describes a place to connect to.
    public init(isTLS: Bool, host: String, port: Int, isUnix: Bool = false) {
        self.isTLS = isTLS
        self.host = host
        self.port = port
        self.isUnix = isUnix
    }

    /// The URL as people write it.
    public var description: String {
        guard !isUnix else { return "\(isTLS ? "unixs" : "unix")://\(host)" }
        let hostText = host.contains(":") ? "[\(host)]" : host
        return "\(isTLS ? "https" : "http")://\(hostText):\(port)"
    }

    /// The host that the certificate there has to be for; a Unix socket's file is named as in etcd, HOST:PORT.
    var certifiedHost: String {
        guard isUnix, let colon = host.lastIndex(of: ":") else { return host }
        return String(host[..<colon])
    }
}
