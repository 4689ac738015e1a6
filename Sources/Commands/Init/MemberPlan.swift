// MemberPlan.swift: one member of a new cluster: its name and address, and the settings that follow from them.
// Belongs here: reading NAME=HOST, and the text of martlet.env. Never here: files (ClusterFolder.swift).

internal import Etcd
internal import Offline
internal import Settings

/// A member as specified to `martlet init`.
struct MemberPlan: Equatable {
    let name: String
    let client: EndpointURL
    let peer: EndpointURL
    /// Nil if the member's settings have no metrics URL.
    let metricsPort: Int?
    /// Whether the address is that of a router which forwards the ports to the member's host.
    var isBehindNAT = false

    static let syntax = "NAME=HOST[:PORT]"
    /// The longest common name that a certificate can have.
    private static let nameBytesMax = 64
    /// The default client port of a standby, whose host may also run its source.
    static let standbyPort = 12379

    /// The default client port beside members with these peer ports; nil for etcd's.
    static func clientPort(besidePeers ports: [Int]) -> Int? {
        Set(ports) == [standbyPort + 1] ? standbyPort : nil
    }

    /// Reads NAME=HOST, NAME=HOST:PORT or NAME=HOST:PORT:PEER_PORT:METRICS_PORT.
    ///
    /// - Parameter port: the client port if the word has none; nil for etcd's.
    init(_ word: String, port: Int? = nil) throws(CommandError) {
        func invalid(_ expected: String) -> CommandError {
            .usage("\"\(RowText.line(word))\" is not valid: expected \(expected)")
        }
        let (name, address) = word.splitOnce(at: "=")
        guard let address, !address.isEmpty, !address.contains("/") else {
            throw invalid("\(Self.syntax) without a scheme, such as n1=10.0.0.1")
        }
        try Self.check(name: name)
        let isBracketed = address.hasPrefix("[") && address.contains("]")
        let end =
            IPAddressText.isV6(address)
            ? address.endIndex : address.firstIndex(of: isBracketed ? "]" : ":") ?? address.endIndex
        let host = try Self.host(String(address[..<end].dropFirst(isBracketed ? 1 : 0)))
        let given = address[end...].split(separator: ":", omittingEmptySubsequences: false)
            .dropFirst()
            .map { UInt16($0).map(Int.init) ?? 0 }
        let ports = given.count > 1 ? given : (0..<3).map { (given.first ?? port ?? 2379) + $0 }
        guard ports.count == 3, ports.allSatisfy((1...65_535).contains) else {
            throw invalid("one port from 1 to 65533, or three: for clients, peers and metrics")
        }
        self.name = name
        client = EndpointURL(scheme: .https, host: host, port: ports[0])
        peer = EndpointURL(scheme: .https, host: host, port: ports[1])
        metricsPort = ports[2]
    }

    /// Reads the settings of a member's folder, which may have been edited; nil if they lack its URLs.
    init?(name: String, variables: [String: String]) {
        func url(_ variable: String) -> EndpointURL? {
            MemberSeeds.words(of: variables[variable] ?? "").first.flatMap(EndpointURL.init(valid:))
        }
        guard let client = url("ETCD_ADVERTISE_CLIENT_URLS"),
            let peer = url("ETCD_INITIAL_ADVERTISE_PEER_URLS")
        else { return nil }
        self.name = name
        self.client = client
        self.peer = peer
        metricsPort = url("ETCD_LISTEN_METRICS_URLS")?.port
    }

    /// Refuses a name that is not usable as a folder name, a common name and an environment variable's value.
    static func check(name: String) throws(CommandError) {
        guard DomainName.isValid(name), !name.hasPrefix("-"), name.utf8.count <= nameBytesMax else {
            throw .usage(
                "\"\(RowText.line(name))\" is not a valid name: expected up to \(nameBytesMax) letters, digits, "
                    + "dashes, underscores and dots")
        }
    }

    /// Validates a host for use in a certificate, and returns it in lowercase.
    static func host(_ text: String) throws(CommandError) -> String {
        let host = text.lowercased()
        let isNumeric = host.allSatisfy { $0.isNumber || $0 == "." }
        let isValid = IPAddressText.isAddress(host) || !isNumeric && DomainName.isValid(host)
        guard isValid, !host.contains("%"), !["0.0.0.0", "::"].contains(host) else {
            throw .usage(
                "\"\(RowText.line(text))\" is not valid: expected a host name or IP address that others can reach"
            )
        }
        return host
    }

    /// Refuses members that share a name, or a port on the same host.
    static func check(together members: [MemberPlan]) throws(CommandError) {
        var taken: [String: String] = [:]
        for member in members {
            let ports =
                [member.client.port, member.peer.port] + [member.metricsPort].compactMap { $0 }
            let claims =
                ["the name \(member.name.lowercased())"]
                + ports.map { "port \($0) of \(member.peer.host)" }
            for claim in claims {
                guard let other = taken.updateValue(member.name, forKey: claim) else { continue }
                throw .usage("\(other) and \(member.name) both use \(claim)")
            }
        }
    }

    var isLoopback: Bool {
        peer.host.hasPrefix("127.") && IPAddressText.isV4(peer.host)
            || ["localhost", "::1"].contains(peer.host)
    }

    /// The hosts that the member's certificate must cover.
    var hosts: [String] {
        // Connections to any loopback address come from 127.0.0.1, and peers check the source address.
        // Commands on a host behind a NAT use that address too, because its public one may not lead back.
        [client.host, peer.host] + (isLoopback || isBehindNAT ? ["127.0.0.1"] : [])
    }

    var listeningHost: String { peer.isBindable && !isBehindNAT ? peer.host : "0.0.0.0" }

    /// The value of ETCD_MARTLET_MEMBERS.
    static func list(_ members: [MemberPlan]) -> String {
        members.map { $0.peer.description.trimmingPrefix("https://") }.joined(separator: ",")
    }

    /// The contents of the member's martlet.env.
    ///
    /// - Parameter token: distinguishes the cluster's ID from those of other clusters at the same addresses.
    func settings(among members: [MemberPlan], token: String) -> String {
        func listening(_ scheme: EndpointURL.Scheme, _ port: Int) -> EndpointURL {
            EndpointURL(scheme: scheme, host: listeningHost, port: port)
        }
        return """
            # The settings of the member \(name). martlet.service reads them from /etc/martlet/martlet.env, and relative
            # paths start there. Variables in /etc/default/martlet override them. "martlet check" validates the result.
            ETCD_NAME=\(name)
            ETCD_DATA_DIR=/var/lib/martlet/member
            ETCD_MARTLET_MEMBERS=\(Self.list(members))
            ETCD_INITIAL_CLUSTER_TOKEN=\(EnvironmentFile.quoted(token))

            ETCD_LISTEN_CLIENT_URLS=\(listening(.https, client.port))
            ETCD_ADVERTISE_CLIENT_URLS=\(client)
            ETCD_CERT_FILE=member.pem
            ETCD_KEY_FILE=member.key
            ETCD_TRUSTED_CA_FILE=ca.pem
            ETCD_CLIENT_CERT_AUTH=true

            ETCD_LISTEN_PEER_URLS=\(listening(.https, peer.port))
            ETCD_INITIAL_ADVERTISE_PEER_URLS=\(peer)
            ETCD_PEER_CERT_FILE=member.pem
            ETCD_PEER_KEY_FILE=member.key
            ETCD_PEER_TRUSTED_CA_FILE=ca.pem
            ETCD_PEER_CLIENT_CERT_AUTH=true

            # Metrics, health checks and the status page, without TLS or a login.
            ETCD_LISTEN_METRICS_URLS=\(metricsPort.map { "\(listening(.http, $0))" } ?? "")

            # History is kept for an hour. The leader makes hourly backups: copy them to another place too.
            ETCD_AUTO_COMPACTION_RETENTION=1h
            ETCD_MARTLET_BACKUP_DIR=/var/lib/martlet/backups

            """
    }
}
