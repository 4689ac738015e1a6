// FlagTable+Discovery.swift: the flags by which members find each other, besides --initial-cluster.
// Belongs here: their table entries. Never here: using the values (RegistrySettings.swift, MemberSeeds.swift).
// Source: etcd --help of 3.4.45 to 3.7.1 (names and defaults).

internal import Etcd

extension FlagTable {
    private static let shortLivedRequests =
        "each discovery request opens its own connection and times out after 5 s"

    static let discovery: [Flag] = automaticMembership + registry

    private static let automaticMembership: [Flag] = [
        Flag(
            "martlet-members", default: "", group: .cluster,
            value: .custom("hosts") { text, configuration throws(ValueError) in
                configuration.martletMembers = try MemberSeeds(text)
            },
            help: """
                Enable automatic membership. The value is a DNS name that resolves to all members, an SRV \
                name, or a list of HOST[:PORT]. See Membership.md.
                """
        ),
        Flag(
            "martlet-join-token-file", default: "", group: .cluster, value: .text(\.joinTokenFile),
            help:
                "File with the shared secret that authenticates members when peer URLs have no certificates."
        ),
        Flag(
            "martlet-discovery-service", default: "false", group: .cluster,
            value: .boolean(\.enableDiscoveryService),
            help:
                "Run a discovery service on the client port. GET /new?size=3 returns a URL for --discovery."
        ),
    ]

    private static let registry: [Flag] = [
        Flag(
            "discovery", default: "", group: .cluster,
            value: .custom("url") { text, configuration throws(ValueError) in
                configuration.discovery.registry.url = text.isEmpty ? nil : try WebURL(text)
            },
            help:
                "URL of the v2 discovery service where the initial members register to bootstrap the cluster."
        ),
        Flag(
            "discovery-proxy", default: "", group: .cluster,
            value: .custom("url") { text, configuration throws(ValueError) in
                let full = text.contains("://") ? text : "http://\(text)"
                configuration.discovery.registry.proxy = text.isEmpty ? nil : try WebURL(full)
            }, help: "HTTP proxy for --discovery."),
        Flag(
            "discovery-fallback", default: "exit", group: .cluster,
            value: .custom("word") { text, configuration throws(ValueError) in
                let fallback: RegistrySettings.Fallback = try FlagValue.requireChoice(text)
                configuration.discovery.registry.fallback = fallback
                if fallback == .proxy {
                    configuration.parserWarnings.append(
                        "proxy mode is not supported: a member that finds the cluster full exits instead"
                    )
                }
            },
            help:
                "What a member does if all initial members have already registered: \"exit\" or \"join\"."
        ),
        discoveryFlag(
            "endpoints", "", .words(\.discovery.registry.endpoints),
            "Client URLs of the v3 discovery service, an etcd cluster. Requires --discovery-token."),
        discoveryFlag(
            "token", "", .text(\.discovery.registry.token),
            "Token that identifies the new cluster at the discovery service."),
        discoveryFlag(
            "cacert", "", .text(\.discovery.registry.trustedCAFile),
            "CA bundle for verifying the discovery service."),
        discoveryFlag(
            "cert", "", .text(\.discovery.registry.certFile),
            "Client certificate for the discovery service."),
        discoveryFlag(
            "key", "", .text(\.discovery.registry.keyFile), "Private key for --discovery-cert."),
        discoveryFlag(
            "insecure-skip-tls-verify", "false",
            .boolean(\.discovery.registry.insecureSkipTLSVerify),
            "Skip verification of the discovery service's certificate. Allows man-in-the-middle attacks."
        ),
        discoveryFlag(
            "insecure-transport", "true", .boolean(\.discovery.registry.insecureTransport),
            "Connect without TLS to discovery endpoints that have no scheme."),
        discoveryFlag(
            "request-timeout", "5s", .duration(\.discovery.registry.requestTimeout),
            "Timeout for requests to the discovery service."),
        discoveryFlag(
            "user", "", .text(\.discovery.registry.user),
            "User for the discovery service, as NAME or NAME:PASSWORD."),
        discoveryFlag(
            "password", "", .text(\.discovery.registry.password), "Password for --discovery-user."),
        ignored("dial-timeout", "2s"), ignored("keepalive-time", "2s"),
        ignored("keepalive-timeout", "6s"),
    ]

    /// A flag whose configuration file key is in the section `discovery-config`.
    private static func discoveryFlag(
        _ name: String, _ defaultText: String, _ value: FlagValue, _ help: String
    ) -> Flag {
        Flag(
            "discovery-\(name)", key: "discovery-config.\(name)", default: defaultText,
            group: .cluster,
            value: value, help: help)
    }

    private static func ignored(_ name: String, _ defaultText: String) -> Flag {
        Flag(
            "discovery-\(name)", key: "discovery-config.\(name)", default: defaultText,
            group: .other,
            support: .withoutEffect(shortLivedRequests), value: .anyDuration,
            help: "Accepted for compatibility with etcd.")
    }
}
