// ConnectionFault+Advice.swift: what an operator does about each kind of failure to reach a member.
// Belongs here: labels and advice. Never here: connecting, or choosing the kind of a failure.

internal import Calls
internal import Etcd
internal import Member

extension ConnectionFault {
    /// The fault for a member that responds to nobody: the kernel also accepts connections for a frozen process.
    var ofSilentMember: ConnectionFault { self == .stalled ? .timedOut : self }

    /// A short description for a table cell.
    var label: String {
        switch self {
        case .refused: "connection refused"
        case .timedOut: "no response"
        case .unknownName, .lookupTimedOut: "name not resolved"
        case .untrustedCertificate, .certificateHost, .rejectedCertificate: "certificate rejected"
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
        isCertificate
            || [
                .scheme, .starting, .wrongMember, .rejected, .login, .awaitingQuorum,
                .clock,
            ].contains(self)
    }

    /// Advice for when other members cannot connect to a member that is known to be running.
    func advice(forRunningPeer member: Survey.Member, in survey: Survey) -> String {
        guard [.refused, .timedOut, .other].contains(self) else {
            return advice(forPeer: member, in: survey)
        }
        return
            "Check routes and firewalls (\"nft list ruleset\") on both hosts: the peer port must accept new "
            + "connections in both directions. Compare DNS and --listen-peer-urls with \"etcdctl member list\"."
    }

    /// Advice for when other members cannot connect to a member.
    func advice(forPeer member: Survey.Member, in survey: Survey) -> String {
        let name = member.name
        let host = member.row.peerURLs.first.flatMap(EndpointURL.init(valid:))?.host ?? name
        return switch self {
        case .stalled:
            "Test the path MTU with \"ping -M do -s 1472 \(host.shellWord)\" on the other host. Lower the MTU of both "
                + "hosts to that of the path, or allow ICMP. If large packets arrive, look for CPU overload."
        case .awaitingQuorum, .clock: adviceForClient(in: survey)
        case .refused:
            "\(member.supervisor.start(name)) To learn why it stopped, read \(member.supervisor.log(of: name)), "
                + "and run \"martlet check\" there. If it is running, compare --listen-peer-urls with its peer URL in "
                + "\"etcdctl member list\"."
        case .timedOut, .localFile, .other:
            "Check that the host of \(name) is up, that the process is not stopped, and that firewalls allow its "
                + "peer port in both directions."
        case .unknownName, .lookupTimedOut:
            "Repair the DNS record of \(host). If \(name) has another name now, run \"etcdctl member update "
                + "\(member.row.id.idText) --peer-urls=URL\"."
        case .untrustedCertificate, .certificateHost, .rejectedCertificate:
            "Run \"martlet check\" on both hosts. Each needs a valid certificate for its own address, from the CA "
                + "that the other trusts. "
                + (survey.isManaged
                    ? "A host that has missed a rotation needs a new token: see \"Join again\" in ManagedCA.md. "
                    : "With the output of \"martlet init\", \"martlet cert renew\" issues one, and during a rotation "
                        + "every CA file needs both CAs. ")
                + "If the certificate is another member's, also check that DNS leads to the right host."
        case .scheme:
            "Check with \"ss -ltnp\" that no other program has the peer port of \(name), and that its "
                + "--listen-peer-urls matches its peer URL in \"etcdctl member list\", including http or https."
        case .wrongMember:
            "Another member responds at the address of \(name). Check DNS and the peer URLs in \"etcdctl member "
                + "list\", and whether data directories were swapped. Do not empty any of them."
        case .starting:
            "Its process runs, but has no usable data yet: \(member.supervisor.log(of: name)) shows what it waits for."
        case .rejected, .login:
            "The evidence names what differs. Correct a wrong release, URL or --data-dir. Only if members hold data "
                + "of different clusters, choose the side to keep, such as a member that was recovered, and let the "
                + "other rejoin: see \"Replace a failed member\" in Troubleshooting.md."
        }
    }

    /// What to do if this command cannot use a client URL.
    func adviceForClient(in survey: Survey) -> String {
        switch self {
        case .refused:
            "Check --endpoints. On that host, read \(Supervisor.anyLog) and run \"martlet check\". A member "
                + "opens its client port only once it is in a cluster, and logs what it waits for."
        case .clock:
            "Check this machine's clock with \"timedatectl\" before you renew any certificate."
        case .awaitingQuorum:
            "Start the other members. If they are running, \"martlet check\" and \(Supervisor.anyLog) on each "
                + "show why they cannot connect, such as expired certificates. A removed member waits too."
        case .timedOut, .stalled, .other:
            "Check that the host is up, that the process is not stopped, and that firewalls allow the client port."
        case .unknownName, .lookupTimedOut:
            "Check the host name in --endpoints or --advertise-client-urls."
        case .untrustedCertificate, .certificateHost, .rejectedCertificate:
            "Pass the cluster's CA and a valid client certificate (--cacert, --cert, --key), and run \"martlet check\" "
                + "on the member. " + survey.renewal
        case .scheme:
            "Use a client URL, usually port 2379, with the right scheme: http or https. If the URL is right, the "
                + "member may have too many connections: its log then says \"refused a connection\"."
        case .localFile:
            "Run this command as root, or pass files that you can read with --cacert, --cert and --key."
        case .login: "Pass --user with a valid name and password."
        case .starting:
            "These members wait for a cluster, and \(Supervisor.anyLog) shows what is missing. Start the other "
                + "members."
                + (survey.isManaged
                    ? ""
                    : " For a new cluster from \"martlet init\", run \"martlet bootstrap\" on one of them.")
        case .wrongMember, .rejected:
            "Compare --endpoints and --advertise-client-urls with \"etcdctl member list\"."
        }
    }
}
