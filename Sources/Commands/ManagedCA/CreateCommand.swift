// CreateCommand.swift: `martlet cluster create`: makes this host's node the first member of a secure cluster.
// Belongs here: its flags, and the order of its steps. Never here: paths and systemd (ManagedHost.swift).
// The settings are written once everything that they name exists. Before that, the node starts as it did; afterward, a
// repeated command only has to finish. A member with those settings and no data waits, and never serves an empty store.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Transport

enum CreateCommand {
    static let command = Command(
        words: ["cluster", "create"],
        spec: CommandSpec(
            usage: "cluster create", purpose: "make this host the first member of a secure cluster",
            summary: """
                Turns the single node on this host, with its data, into the first member of a cluster with mutual TLS,
                and prints the command for the other hosts. The cluster holds its own CA, and renews its members'
                certificates. Without a systemd service, it writes the files and says how to start the member. After
                an interruption, run it again.

                With --standby-of, the cluster is a standby of that etcd, on port 12379. The certificate and the login
                are then those for etcd, as in etcdctl, and all members get them.
                """,
            fileCount: 0,
            flags: ManagedHost.flags + [
                CommandFlag(
                    "data-dir", default: "",
                    help: "Data directory of the node, if no settings name it."),
                CommandFlag(
                    "standby-of", default: "",
                    help: "Client URLs of the etcd or Martlet cluster to follow."),
                CommandFlag.yes,
            ] + NewSource.flags + SourceClients.flags),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        guard WallClock.secondsSince1970 >= ManagedCA.earliestPlausibleTime else {
            throw .refused("the clock of this host is years behind: set it, and try again")
        }
        let host = try ManagedHost(flags)
        let deadline = try flags.deadline(after: "wait")
        let isStandby = try host.member().configuration.standby.isOn || flags.isGiven("standby-of")
        if !flags.isGiven("standby-of") {
            try flags.refuse(NewSource.flags.map(\.name), "needs --standby-of")
        }
        if !isStandby { try flags.refuse(SourceClients.flags.map(\.name), "needs --standby-of") }
        if try host.isManaged() {
            try host.checkUnchanged(flags)
            try checkNoOtherKeys(on: host, flags)
            if flags.isGiven("standby-of") { try StandbyCreation.checkRepeated(on: host, flags) }
        } else if isStandby {
            try StandbyCreation.run(on: host, flags)
        } else {
            try convert(host, flags)
        }
        try finishMove(on: host)
        guard try host.start() else {
            return Console.printLine(
                "Then \"martlet token create\" prints the command for another host.")
        }
        let start = try MemberStart(host)
        let survey = try start.wait(until: deadline).survey
        let urls = start.endpoints.urls.map(\.description).joined(separator: ",")
        Console.printLine("This host serves clients at \(urls).")
        if let text = survey.standbyText { Console.printLine(RowText.line("Standby: \(text).")) }
        try TokenCommands.invite(
            Int64(max(1, 3 - survey.members.count)), seconds: TokenCommands.defaultSeconds,
            by: CAClient(start.endpoints))
    }

    private static func convert(_ host: ManagedHost, _ flags: CommandFlags) throws(CommandError) {
        guard !host.runsEtcd else {
            throw .refused(
                "etcd.service runs on this host, and its clients would not find their data in a new cluster. To "
                    + "move them, add --standby-of with its URLs: see FromEtcd.md")
        }
        var (node, configuration) = try host.member()
        if flags.isGiven("data-dir") {
            configuration.dataDirectory = InputFile.absolute(flags.text("data-dir"))
            guard try StoppedStore.exists(in: configuration.dataDirectory) else {
                throw .refused("--data-dir: \(configuration.dataDirectory) has no Martlet store")
            }
        } else {
            try checkNotEmptyBesideKeys(on: host)
        }
        let old = node.path(configuration.dataDirectory)
        let plan = try host.plan(flags, name: configuration.name, detected: HostAddresses.reachable)
        let shared = try InitCommand.hosts(flags)
        let hasStore = try StoppedStore.exists(in: old)
        let target = hasStore && !isMovable(old, configuration, on: host) ? old : host.dataDirectory
        try checkUnused(host, unless: old)
        let settings = try host.settings(of: plan, changes: [("data-dir", target)])
        try host.checkPorts(of: plan, besides: configuration)
        if !hasStore,
            let refusal = EmptyStoreGuard.refusal(configuration, environment: node.environment)
        {
            throw .refused(refusal)
        }
        let data =
            hasStore ? "takes over the data in \(old)" : "starts empty, because \(old) has no store"
        try confirm(plan, settings, data: data, on: host, flags) {
            // A mistyped address looks like a NAT.
            if plan.isBehindNAT, isatty(STDIN_FILENO) == 1 { return true }
            // The package's node always has a store, unless its disk is not mounted.
            guard hasStore else { return host.hasService }
            // A node with users does not tell an anonymous client whether it has keys.
            guard
                case .success(let store) = Result(catching: {
                    try LocalStore(of: node, configuration)
                })
            else {
                return true
            }
            return store?.hasKeys == true
        }
        try host.whileStopped { () throws(CommandError) in
            let store = try LocalStore(of: node, configuration)
            guard store?.memberCount ?? 1 == 1 else {
                throw .refused("\(old) is the data of a member of a cluster, not of a single node")
            }
            guard
                store?.cas.allSatisfy(try host.folder.record().authorities.map(\.pin).contains)
                    != false
            else {
                throw .refused(
                    "\(old) has had a CA that \(host.folder.path) lacks. Put that folder back, or stop the node and "
                        + "run \"martlet recover --data-dir=\(old.shellWord)\" to start with a new CA"
                )
            }
            // Opening it fails while a node runs that no service has started.
            if hasStore {
                _ = try StoppedStore(old, writes: false, logFolder: configuration.logFolder)
            }
            let ca = try createCA(for: plan, sharing: shared, in: host.folder)
            try host.folder.renew(name: plan.name, hosts: plan.hosts)
            try host.folder.store(initialSource: nil)
            if !hasStore { try LocalStore.bootstrap(plan, in: target, token: ca) }
            try host.write(settings: settings)
        }
    }

    static func retentionNotice(_ settings: String, on host: ManagedHost) throws(CommandError)
        -> String
    {
        let retention = try host.member(with: settings).environment[
            "ETCD_AUTO_COMPACTION_RETENTION"]
        return "History is compacted (auto-compaction-retention=\(retention ?? ""))."
    }

    private static func confirm(
        _ plan: MemberPlan, _ settings: String, data: String, on host: ManagedHost,
        _ flags: CommandFlags, asks: () -> Bool
    ) throws(CommandError) {
        Console.printLine(
            """
            \(plan.name) becomes the first member of a cluster with mutual TLS, and \(data).
            Clients will need a certificate from "martlet ca issue", and the address \(plan.client).
            Plain connections will be refused. \(try retentionNotice(settings, on: host))
            """)
        guard try flags.boolean("yes") || !asks() || Console.confirm("Continue?") else {
            throw .refused("nothing was changed; --yes skips the question")
        }
    }

    /// Refuses to start beside the remains of a member; an interrupted run leaves only an identity there.
    static func checkUnused(_ host: ManagedHost, unless old: String) throws(CommandError) {
        let layout = try DataLayout(host.dataDirectory)
        guard old != host.dataDirectory,
            InputFile.isFile("\(layout.folder)/db") || layout.isUnmounted
        else { return }
        throw .refused(
            "\(host.dataDirectory) has the data of a former member: move it away, or name it with --data-dir"
        )
    }

    /// Refuses to start an existing member beside a single node's keys, such as those of a later import.
    private static func checkNoOtherKeys(on host: ManagedHost, _ flags: CommandFlags)
        throws(CommandError)
    {
        let (member, configuration) = try host.member()
        let path = member.path(configuration.dataDirectory)
        guard try StoppedStore.exists(in: path) else { return }
        let named = flags.isGiven("data-dir") ? [InputFile.absolute(flags.text("data-dir"))] : []
        for other in named + ["\(host.state)/default"] {
            guard try hasUnservedKeys(other, on: host) else { continue }
            throw .refused(
                "this host is already a member, with its data in \(path), and would not serve the keys in \(other). "
                    + "For a new cluster with those keys, stop the member, and move \(host.settingsFile), "
                    + "\(host.folder.path) and \(path) away. To keep the member, move \(other) away"
            )
        }
    }

    /// Refuses to create an empty cluster on another disk while the package's directory has keys, as after an import.
    private static func checkNotEmptyBesideKeys(on host: ManagedHost) throws(CommandError) {
        let (node, configuration) = try host.member()
        let path = node.path(configuration.dataDirectory)
        let other = "\(host.state)/default"
        guard try hasUnservedKeys(other, on: host),
            try LocalStore(of: node, configuration)?.hasKeys != true
        else { return }
        throw .refused(
            "the data directory \(path) has no keys, and the cluster would not serve those in \(other). To use "
                + "them, stop the node, and replace the first directory with the second. For an empty cluster, "
                + "move \(other) away")
    }

    /// Whether a directory has keys, and is not the one that this host's settings name.
    private static func hasUnservedKeys(_ other: String, on host: ManagedHost) throws(CommandError)
        -> Bool
    {
        var (member, configuration) = try host.member()
        guard Paths.resolved(member.path(configuration.dataDirectory)) != Paths.resolved(other)
        else { return false }
        configuration.dataDirectory = other
        configuration.walDirectory = ""
        return try LocalStore(of: member, configuration)?.hasKeys == true
    }

    /// Returns the CA's pin; one that exists is kept, because clients may have its certificates.
    ///
    /// - Parameter guests: the other CAs that the client ports are to trust, and what those have revoked.
    static func createCA(
        for plan: MemberPlan, sharing hosts: [String], guests: SourceClients = SourceClients(),
        in folder: CAFolder
    ) throws(CommandError) -> String {
        var record = try folder.record()
        guard record.hosts.count <= 1 else {
            throw .refused(
                "\(folder.path) has the CA of a cluster with other members: move it away")
        }
        if record.isEmpty {
            let ca = try ManagedCA()
            try folder.add(keys: ca.key.pem, among: [ca.authority.pin])
            record.authorities = [ca.authority]
            record.generation = 1
            record.listing = .confirmed
        }
        record.clients.removeAll { !$0.guestCA.isEmpty }
        record.clients += guests.authorities.map { guest in
            .with {
                $0.name = CARecord.guestName
                $0.pin = guest.pin
                $0.issuer = record.authorities[0].pin
                $0.expires = guest.notAfter
                $0.guestCA = guest.pem
                $0.revocations = guests.revocations
            }
        }
        try folder.found(record, as: plan.name, sharing: hosts)
        return record.authorities[0].pin
    }

    // MARK: the data directory

    /// Whether the package's directory of a single node can be renamed to the one that the manual names for members.
    private static func isMovable(
        _ path: String, _ configuration: Configuration, on host: ManagedHost
    ) -> Bool {
        var own = stat()
        var parent = stat()
        var target = stat()
        guard path == "\(host.state)/default", configuration.walDirectory.isEmpty,
            lstat(path, &own) == 0,
            stat(host.state, &parent) == 0, own.st_mode & S_IFMT == S_IFDIR
        else { return false }
        let mounts = KernelFile.text(of: "/proc/self/mountinfo")
        let isMounted = [path, host.dataDirectory].contains { mounts.contains(" \($0) ") }
        let isFree =
            lstat(host.dataDirectory, &target) != 0
            || target.st_mode & S_IFMT == S_IFDIR
                && UnitProperties.expand("\(host.dataDirectory)/*") == ["\(host.dataDirectory)/*"]
        return own.st_dev == parent.st_dev && !isMounted && isFree
    }

    /// Moves the node's store to where the settings expect it, if that has not happened yet.
    private static func finishMove(on host: ManagedHost) throws(CommandError) {
        let (member, configuration) = try host.member()
        let path = member.path(configuration.dataDirectory)
        let old = "\(host.state)/default"
        guard try !StoppedStore.exists(in: path) else { return }
        // A member that has served has a copy of the record with a timeline. It must not get an older store.
        guard path == host.dataDirectory, try StoppedStore.exists(in: old),
            try host.folder.record().timeline == 0
        else {
            throw .refused(
                "this host has the settings of a member, but no data in \(path). It rejoins its cluster when it is "
                    + "started. For a new cluster, first move \(host.settingsFile) and \(host.folder.path) away"
            )
        }
        try host.systemctl("stop")
        // A start without data may have left a lock file in the target, which then takes the place of the source.
        let disk = PosixDisk()
        if !disk.exchange(old, path) { try refusingOnError { try disk.rename(old, to: path) } }
        try refusingOnError { try disk.syncDirectory(host.state) }
    }
}
