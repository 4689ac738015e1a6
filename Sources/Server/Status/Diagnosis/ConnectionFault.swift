// ConnectionFault.swift: the kind of a failure to reach a member, and what an operator does about it.
// Belongs here: classifying the messages of Transport, which also come from other members as text. Never here: making
// connections.

/// Why a connection could not be used.
enum ConnectionFault {
    case refused, timedOut, unknownName, certificate, scheme, starting, rejected, login, other

    /// Phrases of each kind, in the order in which they are tried.
    private static let phrases: [(ConnectionFault, [String])] = [
        (.starting, ["(busy)"]),
        (
            .login,
            ["user name is empty", "authentication failed", "permission denied", "auth token"]
        ),
        (
            .rejected,
            [
                "(wrong", "(unknownMember)", "(removedMember)", "(versionMismatch)",
                "another cluster",
            ]
        ),
        (
            .scheme,
            [
                "speaks TLS", "not speak", "wrong version number", "scheme", "needs TLS",
                "peer URL?", "gRPC",
            ]
        ),
        (.certificate, ["certificate", " alert ", "(notAllowed)", ".pem", ".key", ".crt"]),
        (.refused, ["connection refused", "no such file"]),
        (.unknownName, ["has no address", "name or service", "name resolution", "DNS"]),
        (
            .timedOut,
            [
                "timed out", "no response", "not respond", "not finished within", "no route",
                "unreachable",
            ]
        ),
    ]

    init(_ message: String) {
        let text = message.lowercased()
        self = Self.phrases.first { $0.1.contains { text.contains($0.lowercased()) } }?.0 ?? .other
    }

    /// A few words for a table.
    var label: String {
        switch self {
        case .refused: "connection refused"
        case .timedOut: "no response"
        case .unknownName: "name not resolved"
        case .certificate: "certificate rejected"
        case .scheme: "wrong protocol"
        case .starting: "starting"
        case .rejected: "rejected"
        case .login: "login needed"
        case .other: "unreachable"
        }
    }

    /// Whether something does listen there.
    var isListening: Bool { [.certificate, .scheme, .starting, .rejected, .login].contains(self) }

    /// What to do if a member cannot reach this one.
    func advice(forPeer name: String) -> String {
        switch self {
        case .refused:
            "On \(name), run \"systemctl restart martlet\"; \"journalctl -u martlet -e\" shows why it stopped. If it "
                + "is running, compare --listen-peer-urls with its peer URL in \"etcdctl member list\"."
        case .timedOut, .other:
            "Check that the host of \(name) is up, that the process is not stopped, and that firewalls allow its "
                + "peer port in both directions."
        case .unknownName:
            "Repair the DNS record of \(name), or correct its peer URL with \"etcdctl member update\"."
        case .certificate:
            "Run \"martlet check\" on both hosts. Each needs a valid certificate for its own address, from the CA "
                + "that the other trusts: \"martlet cert renew\" issues one."
        case .scheme:
            "Make --listen-peer-urls of \(name) match its peer URL in \"etcdctl member list\", including http or https."
        case .starting:
            "Its process runs, but has no usable data yet: \"journalctl -u martlet -e\" on \(name) shows what it "
                + "waits for."
        case .rejected, .login:
            "The evidence names what differs. To let \(name) rejoin, see \"Replace a failed member\" in Operations.md."
        }
    }

    /// What to do if this command cannot use a client URL.
    var adviceForClient: String {
        switch self {
        case .refused:
            "Check --endpoints, and run \"systemctl status martlet\" on that host. A member opens its client port only "
                + "once it has data: for a new cluster, run \"martlet bootstrap\" on one member."
        case .timedOut, .other:
            "Check that the host is up, that the process is not stopped, and that firewalls allow the client port."
        case .unknownName: "Check the host name in --endpoints or --advertise-client-urls."
        case .certificate:
            "Pass the cluster's CA and a valid client certificate (--cacert, --cert, --key), and run \"martlet check\" "
                + "on the member. \"martlet cert renew\" renews certificates, also after they have expired."
        case .scheme: "Use a client URL, usually port 2379, with the right scheme: http or https."
        case .login: "Pass --user with a valid name and password."
        case .starting, .rejected:
            "Compare --endpoints and --advertise-client-urls with \"etcdctl member list\"."
        }
    }
}
