// RegistrySettings.swift: the discovery service at which the initial members of a cluster find each other.
// Belongs here: the settings, and what must hold between them. Never here: asking (Server/Runtime/DiscoveryRegistry…),
// what its lists mean (InitialMemberList.swift).
// Source: etcd's --discovery (API v2) and --discovery-endpoints with --discovery-token (API v3).

package import Etcd

/// Where initial members register, and what a member does that comes too late.
package struct RegistrySettings: Equatable, Sendable {
    /// What becomes of a start whose cluster is complete without this member.
    package enum Fallback: String, CaseIterable, Sendable {
        case exit
        /// etcd 3.5 became a proxy; there is none, so this ends the start as well.
        case proxy
        /// A value of ours: it asks the initial members for a place.
        case join
    }

    /// The URL of a token, for API v2.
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
    /// Whether an endpoint without a scheme speaks plain text.
    package var insecureTransport = true
    package var requestTimeout = Duration.zero
    package var user = ""
    package var password = ""

    /// Whether initial members register anywhere.
    package var isOn: Bool { url != nil || !endpoints.isEmpty }

    /// What etcd takes for the cluster's token: part of all ids, so initial members may write the URL differently.
    var clusterToken: String { url?.description ?? token }

    /// Checks what was given together.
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

/// A URL of a web server, with a path.
package struct WebURL: Equatable, Sendable, CustomStringConvertible {
    package let isSecure: Bool
    package let host: String
    package let port: Int
    /// Without a final slash; empty for the top.
    package let path: String

    package var description: String {
        "\(isSecure ? "https" : "http")://\(host.lowercased()):\(port)\(path)"
    }

    /// Reads http://HOST[:PORT][/PATH], or the same with https.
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
        (self.isSecure, host, port, self.path) = (isSecure, url.host, url.port, String(path))
    }
}
