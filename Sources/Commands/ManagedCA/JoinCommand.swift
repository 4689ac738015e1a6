// JoinCommand.swift: `martlet cluster join`: makes this host a member of a cluster that has a managed CA.
// Belongs here: its flags, and the order of its steps. Never here: the exchange with a member (TokenPresenter.swift).
// The host's key is stored before the token is presented, and the settings last. So a repeated command either presents
// the same key again, which costs no use of the token, or finds itself admitted and only has to wait.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

enum JoinCommand {
    static let defaultPeerPort = 2380

    static let command = Command(
        words: ["cluster", "join"], aliases: ["join"],
        spec: CommandSpec(
            usage: "cluster join HOST,...", purpose: "make this host a member of a cluster",
            summary: """
                Makes this host a member of a cluster from "martlet cluster create". HOST is a member's address, with
                its peer port unless that is 2380. "martlet token create" prints the whole command. It verifies the
                cluster, gets the certificates and settings, starts the service, and ends when the member serves.
                Without a systemd service, it says how to start the member. It refuses a host whose store has keys.
                After an interruption, run it again.
                """,
            fileCount: 1,
            flags: [
                CommandFlag("token", default: "", help: "The token from \"martlet token create\"."),
                CommandFlag(
                    "token-file", default: "", help: "File with the token, or - for standard input."
                ),
                CommandFlag(
                    "replace", default: "", help: "Name of a dead member, which is removed."),
            ] + ManagedHost.flags),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let presenter = try TokenPresenter(flags)
        let host = try ManagedHost(flags)
        let deadline = try flags.deadline(after: "wait")
        if try host.isManaged(), try isAdmitted(host, presenter) {
            try host.checkIsNoClone()
            try host.checkUnchanged(flags)
            Console.printLine("This host has been admitted already.")
        } else {
            try enroll(host, presenter, flags)
        }
        guard try host.start() else { return }
        let diagnosis = try MemberStart(host).wait(until: deadline)
        let names = diagnosis.survey.members.map(\.name).joined(separator: ", ")
        Console.printLine(RowText.line("This host serves clients. The members are \(names)."))
        if diagnosis.survey.members.count < 3 {
            Console.printLine("The cluster tolerates no failure until a third host has joined.")
        }
        if flags.isGiven("replace") {
            Console.printLine(
                RowText.line(
                    "The former \(flags.text("replace")) has had the CA's key: \"martlet status\" says what to do."
                ))
        }
    }

    /// Whether the cluster of the token is this host's own, and has recorded its key.
    private static func isAdmitted(_ host: ManagedHost, _ presenter: TokenPresenter)
        throws(CommandError) -> Bool
    {
        guard
            try host.folder.record().authorities.contains(where: { $0.pin == presenter.token.pin })
        else {
            throw .refused(
                "this host has a cluster's settings, but not the CA of the token. To discard them, stop its "
                    + "member, and move \(host.settingsFile), \(host.folder.path) and its data directory away"
            )
        }
        let pin = try host.folder.key(of: .member).publicKey.pin
        let client = CAClient(EndpointFlags(local: try host.member().member))
        do throws(CommandError) {
            return try client.call(.read).record.host(withKey: pin) != nil
        } catch {
            // Its certificate may be from a retired CA. A host without data can safely present the token again.
            guard try StoppedStore.exists(in: host.dataDirectory) else { return false }
            throw error
        }
    }

    private static func enroll(
        _ host: ManagedHost, _ presenter: TokenPresenter, _ flags: CommandFlags
    )
        throws(CommandError)
    {
        let (node, configuration) = try host.member()
        let known = try host.folder.record().authorities
        guard known.isEmpty || known.contains(where: { $0.pin == presenter.token.pin }) else {
            throw .refused("\(host.folder.path) has the CA of another cluster: move it away")
        }
        try checkNoData(on: host, node, configuration)
        let source = try presenter.connect().localAddress.map(HostAddresses.lasting)
        let plan = try host.plan(
            flags, name: configuration.name, detected: [source].compactMap { $0 },
            port: MemberPlan.clientPort(besidePeers: presenter.addresses.map(\.port)))
        let hosts = plan.hosts + (try InitCommand.hosts(flags))
        _ = try host.settings(of: plan, changes: [])
        try host.checkPorts(of: plan, besides: configuration)
        let response = try presenter.present(
            plan, keysIn: host.folder, replacing: flags.text("replace"))
        let record = response.outcome.record
        let members = response.outcome.members
        let urls = members.flatMap(\.peerURLs).compactMap(EndpointURL.init(valid:)) + [plan.peer]
        let seeds = Set(urls.map { String($0.description.trimmingPrefix("https://")) }).sorted()
        let settings = try host.settings(
            of: plan,
            changes: [("martlet-members", seeds.joined(separator: ","))]
                + inherited(response.settings))
        try host.whileStopped { () throws(CommandError) in
            try checkNoData(on: host, node, configuration)
            try host.folder.add(keys: response.privateKeys, among: record.authorities.map(\.pin))
            try host.folder.store(members)
            try host.folder.follow(record)
            try host.folder.store(SignedEndorsements(text: response.endorsements))
            try host.folder.renew(name: plan.name, hosts: hosts)
            try host.write(settings: settings)
        }
    }

    /// The flags that a host takes over, from texts of the form FLAG=VALUE.
    static func inherited(_ settings: [String]) -> [(flag: String, value: String)] {
        // The template's retention must not apply unless the cluster has it too.
        (["auto-compaction-retention=0"] + settings).compactMap { text in
            guard case (let flag, let value?) = text.splitOnce(at: "="),
                Configuration.inheritedFlags.contains(flag), !value.contains(where: \.isNewline)
            else { return nil }
            return (flag, value)
        }
    }

    /// An empty single node does not count; its directory is left as it is.
    static func checkNoData(
        on host: ManagedHost, _ node: LocalMember, _ configuration: Configuration,
        mayBeUnfinished: Bool = false
    )
        throws(CommandError)
    {
        var path = host.dataDirectory
        var exists = try StoppedStore.exists(in: path)
        if mayBeUnfinished,
            case .success = Result(catching: { try DataLayout(path).checkUnoccupied() })
        {
            exists = false
        }
        if !exists {
            guard let store = try LocalStore(of: node, configuration),
                store.hasKeys || store.memberCount > 1
            else {
                return
            }
            path = node.path(configuration.dataDirectory)
        }
        throw .refused(
            "this host has data in \(path), which the cluster would not serve, so nothing was changed. To do without "
                + "it, stop the member here (\"systemctl stop martlet\"), and move that directory away"
        )
    }
}
