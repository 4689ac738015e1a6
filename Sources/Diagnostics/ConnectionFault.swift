// ConnectionFault.swift: the kind of a failure to reach a member, and what an operator does about it.
// Belongs here: classifying Transport's error messages, including those that peers report. Never here: connecting.

internal import Etcd
internal import Member

/// Why a connection could not be used.
package enum ConnectionFault {
    case refused, timedOut, unknownName, certificate, scheme, starting, wrongMember, rejected,
        login,
        localFile,
        other
    /// The TCP connection was established, but the exchange that followed timed out.
    case stalled
    /// The member is in a cluster, but keeps its client port closed until it has a quorum.
    case awaitingQuorum
    /// This machine's clock makes a certificate look invalid.
    case clock

    /// The message substrings that identify each fault; the first match wins.
    private static let phrases: [(ConnectionFault, [String])] = [
        (.localFile, ["of this command cannot be used"]),
        (.clock, ["clock of this machine"]), (.awaitingQuorum, ["waiting for a quorum"]),
        (.stalled, ["was not finished"]),
        (.starting, ["(busy)", "is in no cluster yet"]),
        (
            .login,
            ["user name is empty", "authentication failed", "permission denied", "auth token"]
        ),
        (.wrongMember, ["(wrongMember)"]),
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
                "timed out", "no response", "not respond", "no route",
                "unreachable",
            ]
        ),
    ]

    package init(_ message: String) {
        let text = message.lowercased()
        self = Self.phrases.first { $0.1.contains { text.contains($0.lowercased()) } }?.0 ?? .other
    }

    /// Whether a failed attempt ran into a timeout, at any stage.
    package static func isTimeout(_ message: String) -> Bool {
        [.timedOut, .stalled].contains(ConnectionFault(message)) || message.contains("not respond")
    }

    /// The fault for a member that responds to nobody: the kernel also accepts connections for a frozen process.
    var ofSilentMember: ConnectionFault { self == .stalled ? .timedOut : self }

    /// A short description for a table cell.
    var label: String {
        switch self {
        case .refused: "connection refused"
        case .timedOut: "no response"
        case .unknownName: "name not resolved"
        case .certificate: "certificate rejected"
        case .scheme: "wrong protocol"
        case .starting: "starting or no data"
        case .wrongMember: "another member there"
        case .rejected: "rejected"
        case .login: "login needed"
        case .stalled: "wrong MTU or overload"
        case .awaitingQuorum: "no quorum"
        case .clock: "wrong local clock"
        case .localFile, .other: "unreachable"
        }
    }

    /// Whether the fault shows that a process is listening at the address.
    var isListening: Bool {
        [
            .certificate, .scheme, .starting, .wrongMember, .rejected, .login, .awaitingQuorum,
            .clock,
        ].contains(self)
    }

    /// Advice for when other members cannot connect to a member that is known to be running.
    func advice(forRunningPeer member: Survey.Member) -> String {
        guard [.refused, .timedOut, .other].contains(self) else { return advice(forPeer: member) }
        return
            "Check routes and firewalls (\"nft list ruleset\") on both hosts: the peer port must accept new "
            + "connections in both directions. Compare DNS and --listen-peer-urls with \"etcdctl member list\"."
    }

    /// Advice for when other members cannot connect to a member.
    func advice(forPeer member: Survey.Member) -> String {
        let name = member.name
        let host = member.row.peerURLs.first.flatMap(EndpointURL.init(valid:))?.host ?? name
        return switch self {
        case .stalled:
            "Test the path MTU with \"ping -M do -s 1472 \(host.shellWord)\" on the other host. Lower the MTU of both "
                + "hosts to that of the path, or allow ICMP. If large packets arrive, look for CPU overload."
        case .awaitingQuorum, .clock: adviceForClient
        case .refused:
            "On \(name), run \"systemctl restart martlet\"; \"journalctl -u martlet -e\" and \"martlet check\" show "
                + "why it stopped. If it is running, compare --listen-peer-urls with its peer URL in "
                + "\"etcdctl member list\"."
        case .timedOut, .localFile, .other:
            "Check that the host of \(name) is up, that the process is not stopped, and that firewalls allow its "
                + "peer port in both directions."
        case .unknownName:
            "Repair the DNS record of \(host). If \(name) has another name now, run \"etcdctl member update "
                + "\(member.row.id.idText) --peer-urls=URL\"."
        case .certificate:
            "Run \"martlet check\" on both hosts. Each needs a valid certificate for its own address, from the CA "
                + "that the other trusts: \"martlet cert renew\" issues one. During a CA rotation, every CA file "
                + "needs both CAs. If the certificate is another member's, also check that DNS leads to the right host."
        case .scheme:
            "Check with \"ss -ltnp\" that no other program has the peer port of \(name), and that its "
                + "--listen-peer-urls matches its peer URL in \"etcdctl member list\", including http or https."
        case .wrongMember:
            "Another member responds at the address of \(name). Check DNS and the peer URLs in \"etcdctl member "
                + "list\", and whether data directories were swapped. Do not empty any of them."
        case .starting:
            "Its process runs, but has no usable data yet: \"journalctl -u martlet -e\" on \(name) shows what it "
                + "waits for."
        case .rejected, .login:
            "The evidence names what differs. Correct a wrong release, URL or --data-dir. Only if members hold data "
                + "of different clusters, choose the side to keep, such as a member that was recovered, and let the "
                + "other rejoin: see \"Replace a failed member\" in Troubleshooting.md."
        }
    }

    /// What to do if this command cannot use a client URL.
    var adviceForClient: String {
        switch self {
        case .refused:
            "Check --endpoints, and run \"systemctl status martlet\" and \"martlet check\" on that host. A member "
                + "opens its client port only once it is in a cluster, and logs what it waits for."
        case .clock:
            "Check this machine's clock with \"timedatectl\" before you renew any certificate."
        case .awaitingQuorum:
            "Start the other members. If they are running, \"martlet check\" and \"journalctl -u martlet -e\" on each "
                + "show why they cannot connect, such as expired certificates. A removed member waits too."
        case .timedOut, .stalled, .other:
            "Check that the host is up, that the process is not stopped, and that firewalls allow the client port."
        case .unknownName: "Check the host name in --endpoints or --advertise-client-urls."
        case .certificate:
            "Pass the cluster's CA and a valid client certificate (--cacert, --cert, --key), and run \"martlet check\" "
                + "on the member. \"martlet cert renew\" renews certificates, also after they have expired."
        case .scheme:
            "Use a client URL, usually port 2379, with the right scheme: http or https. If the URL is right, the "
                + "member may have too many connections: its log then says \"refused a connection\"."
        case .localFile:
            "Run this command as root, or pass files that you can read with --cacert, --cert and --key."
        case .login: "Pass --user with a valid name and password."
        case .starting:
            "These members wait for a cluster, and \"journalctl -u martlet -e\" shows what is missing. Start the other "
                + "members. For a new cluster from \"martlet init\", run \"martlet bootstrap\" on one of them."
        case .wrongMember, .rejected:
            "Compare --endpoints and --advertise-client-urls with \"etcdctl member list\"."
        }
    }
}
