// FlagTable+Discovery.swift: the flags by which members find each other, besides --initial-cluster.
// Belongs here: names, defaults, parsers, standing. Never here: what follows from them (RegistrySettings.swift,
// MemberSeeds.swift).
// Source: etcd --help of 3.4.45 to 3.7.1 (names and defaults).

internal import Etcd

extension FlagTable {
    private static let askedShortly =
        "each question has a connection of its own, and takes 5 s at most"

    static let discovery: [Flag] = organisation + registry

    private static let organisation: [Flag] = [
        Flag(
            "martlet-members", default: "", .cluster,
            .custom("hosts") { text, configuration throws(ValueProblem) in
                configuration.seeds = try MemberSeeds(text)
            },
            "Where members are found: one DNS name of all, an SRV name, or a list of HOST[:PORT]; see Members.md."
        ),
        Flag(
            "martlet-join-token-file", default: "", .cluster, .text(\.joinTokenFile),
            "File with the secret that all members share, for peer URLs without certificates."),
        Flag(
            "martlet-discovery-service", default: "false", .cluster, .boolean(\.servesDiscovery),
            "Answer GET /new?size=3 on the client port with a URL for --discovery."),
    ]

    private static let registry: [Flag] = [
        Flag(
            "discovery", default: "", .cluster,
            .custom("url") { text, configuration throws(ValueProblem) in
                configuration.discovery.registry.url = text.isEmpty ? nil : try WebURL(text)
            }, "URL of a discovery service, at which founders register at the first start."),
        Flag(
            "discovery-proxy", default: "", .cluster,
            .custom("url") { text, configuration throws(ValueProblem) in
                let full = text.contains("://") ? text : "http://\(text)"
                configuration.discovery.registry.proxy = text.isEmpty ? nil : try WebURL(full)
            }, "HTTP proxy for --discovery."),
        Flag(
            "discovery-fallback", default: "exit", .cluster,
            .custom("word") { text, configuration throws(ValueProblem) in
                let fallback: RegistrySettings.Fallback = try FlagValue.requireChoice(text)
                configuration.discovery.registry.fallback = fallback
                if fallback == .proxy {
                    configuration.remarks.append(
                        "there is no proxy: the start of a member that comes after the founders ends"
                    )
                }
            }, "\"join\" has a member that comes after the founders join them; else its start ends."
        ),
        own(
            "endpoints", "", .words(\.discovery.registry.endpoints),
            "Client URLs of an etcd at which founders register, with --discovery-token."),
        own("token", "", .text(\.discovery.registry.token), "Name of the new cluster there."),
        own("cacert", "", .text(\.discovery.registry.trustedCAFile), "Authorities of that etcd."),
        own(
            "cert", "", .text(\.discovery.registry.certFile),
            "Certificate that is shown to that etcd."),
        own("key", "", .text(\.discovery.registry.keyFile), "Its key."),
        own(
            "insecure-skip-tls-verify", "false", .boolean(\.discovery.registry.skipsVerification),
            "Believe any server there."),
        own(
            "insecure-transport", "true", .boolean(\.discovery.registry.isPlain),
            "Speak plain text to endpoints without a scheme."),
        own(
            "request-timeout", "5s", .duration(\.discovery.registry.requestTimeout),
            "How long that etcd may take for a request."),
        own("user", "", .text(\.discovery.registry.user), "NAME or NAME:PASSWORD there."),
        own("password", "", .text(\.discovery.registry.password), "See --discovery-user."),
        ignored("dial-timeout", "2s"), ignored("keepalive-time", "2s"),
        ignored("keepalive-timeout", "6s"),
    ]

    /// A flag whose key lies under discovery-config.
    private static func own(
        _ name: String, _ defaultText: String, _ value: FlagValue, _ help: String
    ) -> Flag {
        Flag(
            "discovery-\(name)", key: "discovery-config.\(name)", default: defaultText, .cluster,
            value, help)
    }

    private static func ignored(_ name: String, _ defaultText: String) -> Flag {
        Flag(
            "discovery-\(name)", key: "discovery-config.\(name)", default: defaultText, .other,
            .withoutEffect(askedShortly), .anyDuration, "See etcd.")
    }
}
