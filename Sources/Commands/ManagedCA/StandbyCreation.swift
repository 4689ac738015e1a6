// StandbyCreation.swift: `martlet cluster create --standby-of`: the first member of a managed standby.
// Belongs here: what differs from turning a node into a member. Never here: flags and the start (CreateCommand.swift).
// The source is stored before the member's identity, so no start can make an empty, writable cluster.

internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Transport

enum StandbyCreation {
    static func run(on host: ManagedHost, _ flags: CommandFlags) throws(CommandError) {
        try flags.refuse(["data-dir"], "names data, but a standby copies that of its source")
        let (node, configuration) = try host.member()
        var source =
            try flags.isGiven("standby-of")
            ? NewSource(at: flags.text("standby-of"), flags) : NewSource(of: node, configuration)
        let plan = try host.plan(
            flags, name: configuration.name, detected: HostAddresses.reachable,
            port: MemberPlan.standbyPort)
        let shared = try InitCommand.hosts(flags)
        let old = node.path(configuration.dataDirectory)
        try CreateCommand.checkUnused(host, unless: old)
        // Every client has a certificate, and some ask for the members before they log in, which etcd allowed.
        let settings = try host.settings(of: plan, changes: [("martlet-anonymous-status", "true")])
        try host.checkPorts(of: plan, besides: configuration)
        try source.probe()
        let clients = try SourceClients(of: source, flags)
        // A node with keys is refused before its service is stopped.
        if case .success(let store?) = Result(catching: { try LocalStore(of: node, configuration) }),
            store.hasKeys
        {
            throw refusal(of: old)
        }
        try confirm(
            plan, source, clients, retention: try CreateCommand.retentionNotice(settings, on: host),
            flags)
        try host.whileStopped { () throws(CommandError) in
            try moveAside(old, of: node, configuration)
            let ca = try CreateCommand.createCA(
                for: plan, sharing: shared, guests: clients, in: host.folder)
            try host.folder.renew(name: plan.name, hosts: plan.hosts)
            try host.folder.add(source.secrets)
            try host.folder.store(initialSource: source.config)
            try LocalStore.bootstrap(plan, in: host.dataDirectory, token: ca)
            try host.write(settings: settings)
        }
    }

    /// Refuses to pass another cluster off as the standby of a repeated command.
    static func checkRepeated(on host: ManagedHost, _ flags: CommandFlags) throws(CommandError) {
        var source = try host.folder.initialSource()
        if source == nil {
            let start = try MemberStart(host)
            if host.hasService, try host.start() {
                _ = try start.wait(until: try flags.deadline(after: "wait"))
            }
            source = try ConfigClient(start.endpoints).read().record.source
        }
        guard let source, source.isOn == true else {
            throw .refused(
                "this host is a member of a cluster already, and only a new cluster can become a standby"
            )
        }
        let given = try EndpointFlags(flags, source: flags.text("standby-of")).urls.map(
            \.description)
        guard !given.allSatisfy(MemberSeeds.words(of: source.text).contains) else { return }
        throw .refused(
            "this cluster has the source \(RowText.line(source.text)): change it with \"martlet config set\""
        )
    }

    private static func confirm(
        _ plan: MemberPlan, _ source: NewSource, _ clients: SourceClients, retention: String,
        _ flags: CommandFlags
    )
        throws(CommandError)
    {
        let revoked = clients.revocations.serials.count
        let names = clients.authorities.map { "\"\($0.commonName)\"" }.joined(separator: ", ")
        var lines = [
            "\(plan.name) becomes the first member of a standby of \(source.settings.source), with mutual TLS.",
            names.isEmpty
                ? "Clients will need a certificate from \"martlet ca issue\", and the address \(plan.client)."
                : "Clients will need the address \(plan.client) and this cluster's ca.pem. They keep their "
                    + "certificates from the CA \(names)"
                    + (revoked == 0 ? "." : ", except the \(revoked) in its revocation list."),
            retention,
        ]
        let variables = EndpointFlags.ofEtcdctl.map { EndpointFlags.variable(for: $0.name) }.filter
        {
            ProcessArguments.environment[$0] != nil
        }
        if !variables.isEmpty {
            lines.append(
                "Later commands must not use etcd's variables: unset \(variables.joined(separator: " "))"
            )
        }
        for line in lines { Console.printLine(RowText.line(line)) }
        guard try flags.boolean("yes") || names.isEmpty || Console.confirm("Continue?") else {
            throw .refused("nothing was changed; --yes skips the question")
        }
    }

    private static func refusal(of path: String) -> CommandError {
        .refused(
            "the node on this host has been used, and a standby cannot keep its data, so nothing was changed. If it "
                + "is the source, use other hosts. If nobody needs its data, stop it (\"systemctl stop martlet\"), "
                + "and move \(path) away")
    }

    /// Makes way for the standby, if the node's store has never been used.
    private static func moveAside(
        _ path: String, of node: LocalMember, _ configuration: Configuration
    )
        throws(CommandError)
    {
        // An interrupted run has left only an identity, which is no store.
        guard let store = try LocalStore(of: node, configuration) else { return }
        // Opening it fails while a node runs that no service has started.
        _ = try StoppedStore(path, writes: false, logFolder: configuration.logFolder)
        guard store.isUnused, configuration.logFolder == nil else { throw refusal(of: path) }
        // A mount point cannot be renamed, so what moves is the folder that etcd's runbooks move too.
        let folder = try DataLayout(path).member
        let target = "\(folder).unused-\(WallClock.secondsSince1970)"
        try refusingOnError {
            try PosixDisk().rename(folder, to: target)
            try PosixDisk().syncDirectory(path)
        }
        Console.printLine("Moved the node's unused store to \(target).")
    }
}
