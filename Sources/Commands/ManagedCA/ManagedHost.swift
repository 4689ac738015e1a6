// ManagedHost.swift: the places of a member with a managed CA on this host, and its service.
// Belongs here: paths, writing the settings, and systemd. Never here: a command's steps, the store.
// The settings belong to root, because systemd passes them to commands that run as root. The member changes only the
// files in its CA folder.

internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Transport

struct ManagedHost {
    static let dirFlag = CommandFlag(
        "dir", default: "",
        help:
            "Keep the settings, certificates and data in this directory, and leave the systemd service alone."
    )
    static let flags = [
        CommandFlag("name", default: "", help: "The member's name. Defaults to this host's."),
        CommandFlag(
            "address", default: "",
            help:
                "HOST at which others reach this host, or HOST:PORT with the client port; peers and metrics use the "
                + "next two."),
        InitCommand.hostsFlag, dirFlag,
        CommandFlag("wait", default: "30m", help: "How long to wait until the member serves."),
    ]

    private static let unit = "martlet.service"

    let settingsFile: String
    /// The directory of the data, the backups and the CA folder.
    let state: String
    /// Whether the command starts and stops the package's service.
    let hasService: Bool
    private let isDefault: Bool

    var folder: CAFolder { CAFolder("\(state)/pki") }
    /// Where a new member keeps its data.
    private(set) var dataDirectory = ""

    /// Also keeps other commands from changing this host until this process exits.
    init(_ flags: CommandFlags) throws(CommandError) {
        isDefault = flags.text("dir").isEmpty
        state =
            isDefault
            ? "/var/lib/martlet" : DataDirectory.trimmed(InputFile.absolute(flags.text("dir")))
        settingsFile = "\(isDefault ? "/etc/martlet" : state)/martlet.env"
        guard !isDefault || geteuid() == 0 else {
            throw .refused("run this as root, or give --dir a directory of your own")
        }
        hasService =
            isDefault && LocalMember.hasSystemd
            && UnitProperties(Self.unit).map { $0["LoadState"] != "not-found" } == true
        for path in [state, DataDirectory.parent(of: settingsFile)]
        where !InputFile.isDirectory(path) {
            try refusingOnError { try DataDirectory.make(path, PosixDisk()) }
            if isDefault { chmod(path, 0o755) }
        }
        let lock = open(state, O_RDONLY | O_CLOEXEC)
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw .refused("another command is setting up this host")
        }
        dataDirectory = try overriding()["ETCD_DATA_DIR"] ?? "\(state)/member"
    }

    // MARK: settings

    /// Nil if there is no such file.
    func settingsText() throws(CommandError) -> String? {
        guard InputFile.isFile(settingsFile) else { return nil }
        return try refusingOnError { try EnvironmentFile.read(settingsFile).text }
    }

    /// Whether an earlier command has written the settings; throws if they are those of another kind of cluster.
    func isManaged() throws(CommandError) -> Bool {
        guard let text = try settingsText() else { return false }
        guard EnvironmentFile.variables(in: text)[Flag.variable("martlet-ca-dir")] == folder.path
        else {
            throw .refused(
                "\(settingsFile) already makes this host a member of a cluster. To let that cluster manage its "
                    + "certificates, see \"martlet ca adopt --help\"")
        }
        return true
    }

    /// The member as it would start with `text` in the settings file.
    func member(with text: String) throws(CommandError) -> LocalMember {
        let hostName = String(KernelFile.text(of: "/proc/sys/kernel/hostname").trimmed)
        var variables = ["ETCD_NAME": hostName, "ETCD_DATA_DIR": "\(state)/default"]
        if hasService, let unit = UnitProperties(Self.unit) {
            guard unit.arguments(with: [:]) == [] else {
                throw .refused(
                    "\(Self.unit) has a drop-in with its own ExecStart: move its flags to \(Self.overrides)"
                )
            }
            variables.merge(unit.environment) { $1 }
        }
        variables.merge(EnvironmentFile.variables(in: text)) { $1 }
        variables.merge(try overriding()) { $1 }
        return LocalMember(
            source: settingsFile, environment: variables,
            directory: DataDirectory.parent(of: settingsFile))
    }

    /// The member as it would start now.
    func member() throws(CommandError) -> (member: LocalMember, configuration: Configuration) {
        let member = try member(with: try settingsText() ?? "")
        return (member, try refusingOnError { try member.load().configuration })
    }

    private static let overrides = "/etc/default/martlet"

    private func overriding() throws(CommandError) -> [String: String] {
        guard isDefault, InputFile.isFile(Self.overrides) else { return [:] }
        return EnvironmentFile.variables(
            in: try refusingOnError { try EnvironmentFile.read(Self.overrides).text })
    }

    /// The settings of a new member.
    ///
    /// - Parameter changes: values by flag name.
    func settings(of plan: MemberPlan, changes: [(flag: String, value: String)])
        throws(CommandError) -> String
    {
        try managing(
            plan.settings(among: [plan], token: "martlet"),
            changes: [("data-dir", dataDirectory), ("martlet-backup-dir", "\(state)/backups")]
                + changes)
    }

    /// Returns settings in which the member uses the CA folder, and checks that it would start with them.
    func managing(_ text: String, changes: [(flag: String, value: String)] = [])
        throws(CommandError) -> String
    {
        var text = text
        let files = Configuration.managedFiles.map { (flag: $0.0, value: "\(folder.path)/\($0.1)") }
        for (flag, value) in changes + files + [("martlet-ca-dir", folder.path)] {
            let isPlain = value.allSatisfy { $0.isLetter || $0.isNumber || "/:,-_.".contains($0) }
            let variable = Flag.variable(flag)
            let word = isPlain ? value : EnvironmentFile.quoted(value)
            guard EnvironmentFile.variables(in: text)[variable] != nil else {
                text += "\(text.hasSuffix("\n") ? "" : "\n")\(variable)=\(word)\n"
                continue
            }
            guard let changed = EnvironmentFile.setting(variable, to: word, in: text) else {
                throw .refused("\(variable) in \(settingsFile) is malformed: see \"martlet check\"")
            }
            text = changed
        }
        let own = EnvironmentFile.variables(in: text)
        let others = try overriding()
        let free = (Configuration.inheritedFlags + ["martlet-backup-dir", "listen-metrics-urls"])
            .map(Flag.variable)
        let conflicts = others.filter { name, value in
            name == "ETCD_CONFIG_FILE"
                || own[name].map { $0 != value && !free.contains(name) } == true
        }
        guard conflicts.isEmpty else {
            throw .refused(
                "\(Self.overrides) would override the member's settings: remove "
                    + "\(conflicts.keys.sorted().joined(separator: ", ")) there"
            )
        }
        let member = try member(with: text)
        _ = try refusingOnError { try member.load() }
        return text
    }

    func write(settings text: String) throws(CommandError) {
        let isNew = !InputFile.isFile(settingsFile)
        try ClusterFolder(DataDirectory.parent(of: settingsFile)).write(settingsFile, text)
        if isNew { Console.printLine("Wrote \(settingsFile) and \(folder.path).") }
    }

    // MARK: the member's name and address

    /// - Parameters:
    ///   - detected: this host's addresses, of which exactly one is needed without --address.
    ///   - port: the client port unless --address has one; nil for etcd's.
    func plan(_ flags: CommandFlags, name: String, detected: [String], port: Int? = nil)
        throws(CommandError) -> MemberPlan
    {
        let name = flags.isGiven("name") ? flags.text("name") : name
        guard flags.isGiven("address") || detected.count == 1 else {
            throw .refused(
                (detected.isEmpty
                    ? "this host has no address that others can reach"
                    : "this host has several addresses (\(detected.joined(separator: ", ")))")
                    + ": name the one for the cluster with --address")
        }
        let address = flags.isGiven("address") ? flags.text("address") : detected[0]
        var plan = try MemberPlan("\(name)=\(address)", port: port)
        try InitCommand.check([plan])
        plan.isBehindNAT = HostAddresses.isRemote(plan.peer.host)
        return plan
    }

    /// Refuses a repeated command whose flags differ from the settings that the first one wrote.
    func checkUnchanged(_ flags: CommandFlags) throws(CommandError) {
        let configuration = try member().configuration
        let url = configuration.initialAdvertisePeerURLs.first
        let port = MemberPlan.clientPort(besidePeers: [url?.port ?? 0])
        let plan = try plan(
            flags, name: configuration.name, detected: [url?.host ?? ""], port: port)
        let certificate = readableCertificates(in: folder.certificateFile(of: .member)).first
        let hosts = try InitCommand.hosts(flags)
        guard
            plan.name != configuration.name || flags.isGiven("address") && plan.peer != url
                || hosts.contains(where: { certificate?.isFor($0) != true })
        else { return }
        throw .refused(
            "this host is set up already as \(configuration.name) at \(url?.host ?? ""), and --name, --address and "
                + "--san cannot change that: see \"Change a name or an address\" in ManagedCA.md")
    }

    /// Refuses ports that the member could not open; those of a running single node do not count.
    func checkPorts(of plan: MemberPlan, besides running: Configuration) throws(CommandError) {
        guard HostAddresses.resolves(plan.peer.host) else {
            throw .refused("--address: the name \(plan.peer.host) cannot be resolved")
        }
        let host = plan.listeningHost
        let own = (running.listenClientURLs + running.listenPeerURLs + running.listenMetricsURLs)
            .map(\.port)
        for port in [plan.client.port, plan.peer.port, plan.metricsPort ?? 0] {
            // Port 0 still shows whether the address is this host's.
            let tried = isServiceRunning && own.contains(port) ? 0 : port
            guard let reason = HostAddresses.obstacle(host: host, port: tried) else { continue }
            throw .refused(
                "cannot listen on port \(port) of \(host): \(reason). Check --address, and that the port is free"
            )
        }
        guard plan.isBehindNAT else { return }
        Console.printLine(
            "\(plan.peer.host) is not an address of this host, so the member listens on all that it has. A NAT must "
                + "forward the ports \(plan.client.port) and \(plan.peer.port) to it.")
    }

    // MARK: the service

    var runsEtcd: Bool { isDefault && UnitProperties("etcd.service")?.isRunning == true }

    var isServiceRunning: Bool { hasService && UnitProperties(Self.unit)?.isRunning == true }

    /// Whether the service's last start has failed.
    var hasServiceFailed: Bool {
        let state = Systemctl.output(["show", "--value", "--property=SubState", Self.unit])?.trimmed
        return hasService && ["failed", "auto-restart"].contains(state)
    }

    /// Does nothing without a service.
    func systemctl(_ arguments: String...) throws(CommandError) {
        guard hasService, let text = Systemctl.failure(of: arguments + [Self.unit]) else { return }
        throw .refused(
            "\"systemctl \(arguments.joined(separator: " ")) martlet\" failed: \(RowText.line(String(text.trimmed)))"
        )
    }

    /// Runs `body` while the service is stopped, and starts it again if `body` fails.
    func whileStopped(_ body: () throws(CommandError) -> Void) throws(CommandError) {
        let wasRunning = isServiceRunning
        try systemctl("stop")
        do throws(CommandError) {
            try body()
        } catch {
            if wasRunning { try systemctl("start", "--no-block") }
            throw error
        }
    }

    /// Starts the service, or says how to start the member; returns whether it was started.
    func start() throws(CommandError) -> Bool {
        guard hasService else {
            Console.printLine(
                """
                Start the member with:

                    set -a; . \(settingsFile.shellWord); martlet

                Commands find it in a shell with the same variables.
                """)
            return false
        }
        try systemctl("enable")
        try systemctl("start", "--no-block")
        return true
    }
}
