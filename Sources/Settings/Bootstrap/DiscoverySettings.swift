// DiscoverySettings.swift: where the members of a new cluster are named: the domain in which DNS does.
// Belongs here: the settings, and which records follow from them. Never here: asking (SystemResolver.swift), what
// the answers mean (ClusterDiscovery.swift).
// Source: etcd's --discovery-srv and --discovery-srv-name; RFC 2782 for the form of the names.

internal import Etcd

/// Where SRV records stand in for `--initial-cluster`.
package struct DiscoverySettings: Equatable, Sendable {
    /// Empty if the members are given otherwise; with a final dot no other domain is searched.
    package var domain = ""
    /// What the names of the services end in, where several clusters share the domain; empty for nothing.
    var suffix = ""
    /// The service at which initial members register.
    package var registry = RegistrySettings()

    /// Whether somebody else names the members.
    package var isOn: Bool { !domain.isEmpty || registry.isOn }

    /// A service that members may be listed under.
    struct Service: Equatable, Sendable {
        let name: String
        /// What those that are listed speak between members.
        let scheme: EndpointURL.Scheme
        /// The name that the records have.
        let recordName: String
    }

    private static let kinds: [(name: String, scheme: EndpointURL.Scheme)] = [
        ("etcd-server-ssl", .https), ("etcd-server", .http),
    ]

    /// All services, in the order in which etcd asks for them.
    var services: [Service] {
        Self.kinds.map { kind in
            let name = suffix.isEmpty ? kind.name : "\(kind.name)-\(suffix)"
            return Service(
                name: name, scheme: kind.scheme, recordName: "_\(name)._tcp.\(domain)")
        }
    }

    /// Whether a text can be the end of the services' names.
    static func isSuffix(_ text: String) -> Bool {
        !text.contains(".") && DomainName.isValid("_etcd-server-ssl-\(text)")
    }

    /// Checks what was given together with these members of `--initial-cluster`, and with `--martlet-members`.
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

/// Recognises the names of hosts, domains and services.
package enum DomainName {
    /// Labels of letters, digits, "-" and "_" between dots; RFC 1035 has their lengths.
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
