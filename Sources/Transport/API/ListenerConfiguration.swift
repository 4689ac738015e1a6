// ListenerConfiguration.swift: where to listen and how.
// Belongs here: settings. Never here: the reasons for their defaults (Limits.swift), flag names (Settings).

/// A TLS protocol version.
public enum TLSVersion: Int, Comparable, Sendable {
    /// TLS 1.2.
    case tls12 = 0x0303
    /// TLS 1.3.
    case tls13 = 0x0304

    /// Orders versions by age.
    public static func < (left: TLSVersion, right: TLSVersion) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// The certificate and TLS settings of a port.
public struct TLSConfiguration: Sendable {
    /// The PEM file of the certificate and its chain.
    public var certificateFile: String
    /// The PEM file of the private key.
    public var keyFile: String
    /// The PEM file of the CAs against which client certificates are verified.
    public var trustedCAFile: String?
    /// A file of further CAs, whose clients are marked as guests; it need not exist.
    package var guestCAFile: String?
    /// The certificate revocation list (CRL) file, in PEM or DER format; nil for none.
    public var revocationFile: String?
    /// A client's certificate must match one of these host names; empty allows any.
    public var allowedHostnames: [String]
    /// Whether a client without a valid certificate is refused.
    public var requireClientCertificate: Bool
    /// Whether outgoing connections verify the server's certificate.
    public var verifiesServer = true
    /// The oldest version accepted.
    public var minimumVersion: TLSVersion
    /// The newest version accepted; nil is the newest known.
    public var maximumVersion: TLSVersion?
    /// The TLS 1.2 cipher suites by OpenSSL or IANA name; empty is OpenSSL's default.
    public var cipherSuites: [String]

    /// Creates a TLS configuration.
    public init(
        certificateFile: String, keyFile: String, trustedCAFile: String? = nil,
        revocationFile: String? = nil, allowedHostnames: [String] = [],
        requireClientCertificate: Bool = false, minimumVersion: TLSVersion = .tls12,
        maximumVersion: TLSVersion? = nil, cipherSuites: [String] = []
    ) {
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        self.trustedCAFile = trustedCAFile
        self.revocationFile = revocationFile
        self.allowedHostnames = allowedHostnames
        self.requireClientCertificate = requireClientCertificate
        self.minimumVersion = minimumVersion
        self.maximumVersion = maximumVersion
        self.cipherSuites = cipherSuites
    }
}

/// An address to listen on.
public enum ListenerAddress: Sendable, CustomStringConvertible {
    /// An IP address or host name, and a port; port 0 picks a free port.
    case tcp(host: String, port: Int)
    /// The file of a Unix socket.
    case unix(path: String)

    /// The address as shown in error messages.
    public var description: String {
        switch self {
        case .tcp(let host, let port): "\(host):\(port)"
        case .unix(let path): path
        }
    }
}

/// Where a listener listens and what it accepts.
public struct ListenerConfiguration: Sendable {
    /// The address to listen on.
    public var address: ListenerAddress
    /// Whether other processes may listen on the same port.
    public var reusesPort: Bool
    /// TLS, or nil for plain text.
    public var tls: TLSConfiguration?
    /// The limits that apply to each connection.
    public var limits: ConnectionLimits
    /// Whether gRPC is served; false is HTTP only.
    public var servesRPC: Bool
    /// Whether non-gRPC HTTP requests are served.
    public var servesHTTP = true
    /// Whether a TLS port also accepts plain-text connections.
    public var acceptsPlainText = false
    /// The file permissions of a Unix socket; nil leaves them to the umask.
    public var socketMode: UInt32?
    /// Where the certificates of clients are recorded; nil for nowhere.
    package var clientCertificates: ClientCertificates?

    /// Creates a listener configuration.
    public init(
        address: ListenerAddress, tls: TLSConfiguration? = nil,
        limits: ConnectionLimits = ConnectionLimits(), servesRPC: Bool = true,
        reusesPort: Bool = false
    ) {
        self.address = address
        self.reusesPort = reusesPort
        self.tls = tls
        self.limits = limits
        self.servesRPC = servesRPC
    }
}
