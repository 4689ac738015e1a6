// FlagTable+Standby.swift: the flags of a standby, and their values; etcd has none.
// Belongs here: names, defaults, help and cross-checks. Never here: connecting to the source (Server/Standby).

package import Etcd
internal import Member

/// The source that a standby follows.
package struct StandbySettings: Sendable, Equatable {
    /// Empty unless the member is configured as a standby.
    package var endpoints: [EndpointURL] = []
    package var caFile = ""
    package var certFile = ""
    package var keyFile = ""
    package var skipsVerification = false
    /// Whether the operator has said that the source refuses no certificate from its clients' CA.
    package var acceptsAllClients = false
    package var discoversMembers = false
    package var user = ""
    package var password = ""
    package var compareInterval = Duration.zero
    package var hasDefaultRetention = false

    /// The history that a standby keeps without `--auto-compaction-retention`; Kubernetes keeps five minutes.
    package static let retention = Duration.seconds(3600)

    package init() {}

    package var isOn: Bool { !endpoints.isEmpty }
    package var hasCredentials: Bool { !certFile.isEmpty || !user.isEmpty }
    /// The source's name in messages.
    package var source: String { endpoints.map(\.description).joined(separator: ",") }
}

extension Configuration {
    /// A client URL at which no certificate is required; nil if there is none.
    package var anonymousURL: EndpointURL? {
        clientListeners.first { !requiresClientCertificate || !$0.url.scheme.isSecure }?.url
    }

    /// Why relaying would open the source to clients that it refuses itself; nil if it would not.
    package var relayMisconfiguration: String? {
        guard standby.isOn else { return "it has no source: see standby-of in Settings.md" }
        guard !standby.certFile.isEmpty, standby.endpoints.contains(where: \.scheme.isSecure) else {
            return nil
        }
        guard let open = anonymousURL else { return nil }
        return
            "it presents a certificate to the source, but \(open) requires none: use only https "
            + "client URLs, with --client-cert-auth and --trusted-ca-file"
    }
}

extension FlagTable {
    /// The certificates come first, because they decide the scheme of an endpoint that has none.
    static let standby: [Flag] = [
        Flag(
            "martlet-standby-cacert", default: "", group: .standby, value: .text(\.standby.caFile),
            help: "CA certificates of the source. Defaults to the system's CAs."),
        Flag(
            "martlet-standby-cert", default: "", group: .standby, value: .text(\.standby.certFile),
            help: "Client certificate for the source."),
        Flag(
            "martlet-standby-key", default: "", group: .standby, value: .text(\.standby.keyFile),
            help: "Private key of that certificate."),
        Flag(
            "martlet-standby-of", default: "", group: .standby,
            value: .custom(FlagValue.urlsPlaceholder) { text, configuration throws(ValueError) in
                let isPlain =
                    configuration.standby.caFile.isEmpty && configuration.standby.certFile.isEmpty
                configuration.standby.endpoints = try MemberSeeds.words(of: text).map {
                    (word) throws(ValueError) in
                    try EndpointURL(endpoint: word, defaultScheme: isPlain ? .http : .https)
                }
            },
            help:
                "Client URLs of an etcd or Martlet cluster. A new cluster becomes a read-only standby of this source."
        ),
        Flag(
            "martlet-standby-discover-members", default: "false", group: .standby,
            value: .boolean(\.standby.discoversMembers),
            help:
                "Also use the client URLs in the source's member list, so that its members can be replaced."
        ),
        Flag(
            "martlet-standby-insecure-skip-tls-verify", default: "false", group: .standby,
            value: .boolean(\.standby.skipsVerification),
            help: "Skip verification of the source's certificate. Allows man-in-the-middle attacks."
        ),
        Flag(
            "martlet-standby-user", default: "", group: .standby, value: .text(\.standby.user),
            help:
                "NAME:PASSWORD, or NAME with --martlet-standby-password, of a user of the source with the role root."
        ),
        Flag(
            "martlet-standby-password", default: "", group: .standby,
            value: .text(\.standby.password),
            help: "Password of that user. Prefer the environment variable."),
        Flag(
            "martlet-standby-clients", default: "", group: .standby,
            value: .custom("word") { text, configuration throws(ValueError) in
                guard ["", "all"].contains(text) else { throw ValueError(expected: "all") }
                configuration.standby.acceptsAllClients = text == "all"
            },
            help: """
                Set to all if the source has neither --client-crl-file nor --client-cert-allowed-hostname. Without \
                this or those flags, a new standby serves no keys to a certificate from the source's CA.
                """),
        Flag(
            "martlet-standby-compare-interval", default: "5m", group: .standby,
            value: .period(\.standby.compareInterval),
            help:
                "Interval between comparisons with the source; at least 10 times as long as a comparison takes."
        ),
    ]
}

extension Configuration {
    mutating func checkStandby(_ given: GivenSettings) throws(ConfigurationError) {
        guard standby.isOn else {
            // With an unset variable as the source, a new member would otherwise serve an empty store.
            // The choice of clients also applies to a source that a cluster setting names.
            for flag in FlagTable.standby where flag.name != "martlet-standby-clients" {
                guard let setting = given.setting(flag.name), !setting.text.isEmpty else {
                    continue
                }
                throw .conflict(
                    text: "\(setting.label) needs the source's endpoints in --martlet-standby-of")
            }
            return
        }
        guard standby.certFile.isEmpty == standby.keyFile.isEmpty else {
            throw .conflict(
                text: "--martlet-standby-cert and --martlet-standby-key must be used together")
        }
        if standby.password.isEmpty,
            case (let name, let password?) = standby.user.splitOnce(at: ":")
        {
            standby.user = name
            standby.password = password
        }
        guard standby.user.isEmpty == standby.password.isEmpty else {
            throw .conflict(text: "--martlet-standby-user and its password must be given together")
        }
        standby.hasDefaultRetention =
            (given.setting("auto-compaction-retention")?.text ?? "").isEmpty
        // Two single nodes with the default peer URL and token would have the same cluster ID.
        if initialCluster.count == 1, !discovery.isOn, martletMembers.isEmpty,
            given.setting("initial-cluster-token") == nil
        {
            initialClusterToken = "standby of \(standby.source)"
        }
    }
}
