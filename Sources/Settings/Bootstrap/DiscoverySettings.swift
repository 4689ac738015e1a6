// DiscoverySettings.swift: settings for discovering the initial members of a new cluster.
// Belongs here: the settings, and the SRV names derived from them. Never here: DNS queries (SystemResolver.swift),
// interpreting the responses (ClusterDiscovery.swift).
// Source: etcd's --discovery-srv and --discovery-srv-name; RFC 2782 for the form of the names.

internal import Etcd

/// Settings for SRV records or a discovery service, which replace `--initial-cluster`.
package struct DiscoverySettings: Equatable, Sendable {
    /// The domain of the SRV records, or empty if they are not used; a trailing dot disables the DNS search list.
    package var domain = ""
    /// The suffix of the service names, which separates clusters that share a domain; may be empty.
    var suffix = ""
    /// The service at which initial members register.
    package var registry = RegistrySettings()

    package var isOn: Bool { !domain.isEmpty || registry.isOn }

    /// An SRV service under which members may be listed.
    struct Service: Equatable, Sendable {
        let name: String
        /// The scheme of the peer URLs of the members listed under this service.
        let scheme: EndpointURL.Scheme
        /// The full DNS name to query.
        let recordName: String
    }

    private static let kinds: [(name: String, scheme: EndpointURL.Scheme)] = [
        ("etcd-server-ssl", .https), ("etcd-server", .http),
    ]

    /// All services, in the order in which etcd queries them.
    var services: [Service] {
        Self.kinds.map { kind in
            let name = suffix.isEmpty ? kind.name : "\(kind.name)-\(suffix)"
            return Service(
                name: name, scheme: kind.scheme, recordName: "_\(name)._tcp.\(domain)")
        }
    }

    /// Whether `text` is a valid suffix for the service names.
    static func isSuffix(_ text: String) -> Bool {
        !text.contains(".") && DomainName.isValid("_etcd-server-ssl-\(text)")
    }

    /// Checks that at most one bootstrap method is set, counting `--initial-cluster` and `--martlet-members`.
    func check(
        alongside cluster: [InitialMember], _ seeds: MemberSeeds
    ) throws(ConfigurationError) {
        let methods = [
            !domain.isEmpty, registry.url != nil, !registry.endpoints.isEmpty, !cluster.isEmpty,
            !seeds.isEmpty,
        ]
        guard methods.count(where: { $0 }) <= 1 else {
            throw .conflict(
                text: "multiple discovery or bootstrap flags are set. Choose one of "
                    + "\"initial-cluster\", \"discovery\", \"discovery-endpoints\", \"discovery-srv\" or "
                    + "\"martlet-members\"")
        }
        try registry.check()
    }
}

package enum DomainName {
    /// Whether `text` is dot-separated labels of letters, digits, "-" and "_", within the length limits of RFC 1035.
    package static func isValid(_ text: String) -> Bool {
        let labels = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        return text.utf8.count <= 253
            && labels.allSatisfy { label in
                (1...63).contains(label.count) && label.allSatisfy(isPartOfLabel)
            }
    }

    private static func isPartOfLabel(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
            true
        default: false
        }
    }
}
