// RegistrySettings.swift: the discovery service at which the initial members of a cluster find each other.
// Belongs here: the settings and their cross-checks. Never here: requests to the service (Server/Bootstrap),
// interpreting the registrations (InitialMemberList.swift).
// Source: etcd's --discovery (API v2) and --discovery-endpoints with --discovery-token (API v3).

package import Etcd

/// The discovery service at which initial members register, and the fallback for a member that is too late.
package struct RegistrySettings: Equatable, Sendable {
    /// What a member does if other members have already filled the cluster.
    package enum Fallback: String, CaseIterable, Sendable {
        case exit
        /// etcd 3.5 becomes a proxy; Martlet has no proxy mode, so it exits.
        case proxy
        /// A Martlet extension: the member asks the initial members to add it.
        case join
    }

    /// The discovery URL, which includes the token, for API v2.
    package var url: WebURL?
    package var proxy: WebURL?
    /// HOST:PORT or URLs of an etcd that serves API v3.
    package var endpoints: [String] = []
    package var token = ""
    package var fallback = Fallback.exit
    package var trustedCAFile = ""
    package var certFile = ""
    package var keyFile = ""
    package var insecureSkipTLSVerify = false
    /// Whether an endpoint without a scheme is contacted without TLS.
    package var insecureTransport = true
    package var requestTimeout = Duration.zero
    package var user = ""
    package var password = ""

    package var isOn: Bool { url != nil || !endpoints.isEmpty }

    /// The cluster token, as in etcd; all IDs derive from it, so the URL is normalized in case members spell it
    /// differently.
    var clusterToken: String { url?.description ?? token }

    func check() throws(ConfigurationError) {
        guard !endpoints.isEmpty else { return }
        guard !token.isEmpty else {
            throw .conflict(text: "--discovery-endpoints needs --discovery-token")
        }
        guard certFile.isEmpty == keyFile.isEmpty else {
            throw .conflict(text: "--discovery-cert and --discovery-key must be set together")
        }
    }
}

/// An HTTP or HTTPS URL with an optional path.
package struct WebURL: Equatable, Sendable, CustomStringConvertible {
    package let isSecure: Bool
    package let host: String
    package let port: Int
    /// The path without a trailing slash; empty for the root.
    package let path: String

    package var description: String {
        "\(isSecure ? "https" : "http")://\(host.lowercased()):\(port)\(path)"
    }

    /// Parses http://HOST[:PORT][/PATH], or the same with https.
    package init(_ text: String) throws(ValueError) {
        let formatError = ValueError(expected: "a URL such as https://host/path")
        let (scheme, rest) = text.splitOnce(at: "://")
        guard let rest, ["http", "https"].contains(scheme.lowercased()) else { throw formatError }
        let isSecure = scheme.lowercased() == "https"
        let authority = rest.prefix { $0 != "/" }
        var path = rest.dropFirst(authority.count)
        while path.last == "/" { path = path.dropLast() }
        let isWithoutPort = authority.hasSuffix("]") || !authority.contains(":")
        let hostAndPort = isWithoutPort ? "\(authority):\(isSecure ? 443 : 80)" : "\(authority)"
        let url = try EndpointURL("\(scheme)://\(hostAndPort)")
        guard !url.host.isEmpty,
            path.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f && !"?#".utf8.contains($0) })
        else { throw formatError }
        self.isSecure = isSecure
        host = url.host
        port = url.port
        self.path = String(path)
    }
}
