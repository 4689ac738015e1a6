// AdoptCommand.swift: `martlet ca adopt`: lets a cluster from `martlet init` manage its own CA.
// Belongs here: its two parts, on each member and where the CA's key is. Never here: storing that key in the cluster
// (CAKeeper+Requests.swift).

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

enum AdoptCommand {
    static let command = Command(
        words: ["ca", "adopt"],
        spec: CommandSpec(
            usage: "ca adopt [DIR]", purpose: "let a cluster from \"martlet init\" manage its CA",
            summary: """
                Lets a cluster from "martlet init" renew its own certificates, and admit hosts with tokens. First run it
                without DIR on one member after the other: it moves the member's certificate to where the member can
                replace it, and restarts the service once the cluster can spare it. Then run it with the directory that
                "martlet init" wrote, which sends the CA's key to the members.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [
                ManagedHost.dirFlag,
                CommandFlag(
                    "endpoints", default: "", isList: true,
                    help: "With DIR, client URLs of members. Defaults to those in its folders."),
                EndpointFlags.timeoutFlag,
                CommandFlag("wait", default: "5m", help: "How long to wait for the members."),
            ]),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let deadline = try flags.deadline(after: "wait")
        guard flags.files.count <= 1 else { throw .usage("usage: martlet ca adopt [DIR]") }
        guard let path = flags.files.first else {
            return try prepare(try ManagedHost(flags), until: deadline)
        }
        try sendKey(from: try ClusterFolder(locking: path), flags, until: deadline)
    }

    // MARK: on a member

    private static func prepare(_ host: ManagedHost, until deadline: UInt64) throws(CommandError) {
        guard let text = try host.settingsText() else {
            throw .refused(
                "there is no \(host.settingsFile). Run this on a member from \"martlet init\", or with the directory "
                    + "that it wrote: martlet ca adopt DIR")
        }
        let (member, configuration) = try host.member()
        let settings = try host.managing(text)
        let gate = CanStop(
            word: configuration.name, endpoints: EndpointFlags(local: member), format: .text,
            pollNanoseconds: 5_000_000_000)
        if configuration.caDirectory.isEmpty {
            guard configuration.certFile == configuration.peerTLS.certFile,
                configuration.trustedCAFile == configuration.peerTLS.trustedCAFile
            else {
                throw .refused(
                    "this member has different certificates for clients and peers, unlike one from \"martlet init\""
                )
            }
            try awaitSpare(gate, configuration, on: host, until: deadline)
            let files = [
                "member.key": configuration.keyFile, "member.pem": configuration.certFile,
                "ca.pem": configuration.trustedCAFile,
            ]
            for (name, file) in files {
                let bytes = try InputFile.contents(of: member.path(file), bytesMax: 1 << 20)
                try host.folder.write(name, String(decoding: bytes, as: UTF8.self))
            }
            try host.write(settings: settings)
        } else if isRunningManaged(member, configuration) {
            return Console.printLine("This member is ready already.")
        } else {
            try awaitSpare(gate, configuration, on: host, until: deadline)
        }
        try host.systemctl("restart")
        Console.printLine(
            (host.hasService
                ? "This member is ready."
                : "Restart this member with the changed \(host.settingsFile).")
                + " Once all are, run \"martlet ca adopt DIR\" where \"martlet init\" wrote DIR.")
    }

    private static func isRunningManaged(_ member: LocalMember, _ configuration: Configuration)
        -> Bool
    {
        poll(EndpointFlags(local: member)).reporting.contains {
            $0.name == configuration.name && $0.report.ca != nil
        }
    }

    /// Waits until the service can restart without costing the quorum; with fewer than three voters it never can.
    private static func awaitSpare(
        _ gate: CanStop, _ configuration: Configuration, on host: ManagedHost,
        until deadline: UInt64
    )
        throws(CommandError)
    {
        guard host.isServiceRunning,
            poll(gate.endpoints).members.count(where: { !$0.row.isLearner }) > 2
        else { return }
        guard try gate.run(until: deadline) == 0 else {
            throw .refused(
                "\(configuration.name) was not restarted: remove that cause, and run this command again"
            )
        }
    }

    private static func poll(_ endpoints: EndpointFlags) -> Survey {
        CAClient(endpoints).survey()
    }

    // MARK: where the CA's key is

    private static func sendKey(
        from folder: ClusterFolder, _ flags: CommandFlags, until deadline: UInt64
    )
        throws(CommandError)
    {
        guard try CARotation(in: folder) == nil else {
            throw .refused(
                "finish the rotation first: martlet cert rotate-ca --dir \(folder.path.shellWord)")
        }
        let ca = try folder.ca()
        let holders = try folder.holders()
        let endpoints = try EndpointFlags(
            administratorOf: folder, flags: flags)
        let survey = poll(endpoints)
        let late = survey.members.filter { $0.report?.ca == nil }.map(\.name)
        guard late.isEmpty, !survey.members.isEmpty else {
            throw .refused(
                survey.members.isEmpty
                    ? "no member can be reached with \(folder.path)/admin: see \"martlet status\""
                    : RowText.line(
                        "first run \"martlet ca adopt\" on these members, and let them restart: "
                            + late.joined(separator: ", ")
                    ))
        }
        var record = try firstRecord(of: holders, in: folder, issuer: ca, survey, endpoints)
        let client = CAClient(endpoints)
        record = try client.call(.seed) {
            $0.record = record
            $0.privateKey = ca.key.pem
        }.record
        var poll = Poll(until: deadline)
        while let host = record.hosts.first(where: { $0.holds.isEmpty }) {
            guard poll.pause() else {
                throw .refused(
                    RowText.line(
                        "\(host.name) has not fetched the CA's key: see \"martlet status\", and run this again"
                    ))
            }
            record = try client.call(.read).record
        }
        Console.printLine(
            """
            The cluster manages its CA now, and all members have the key. Delete \(folder.path.shellWord)/ca and the \
            members' folders.
            Clients keep their folders, with the grant snapshots. With each, also with admin, run "martlet ca renew" \
            every day. Once they have connected, run "martlet ca confirm" on a member.
            """)
    }

    /// Lists the folder's clients and hosts, and refuses members that do not match it.
    private static func firstRecord(
        of holders: [ClusterFolder.Holder], in folder: ClusterFolder, issuer ca: ClusterCA,
        _ survey: Survey,
        _ endpoints: EndpointFlags
    ) throws(CommandError) -> CARecord {
        var record = CARecord.empty
        record.sharedHosts = try folder.sharedHosts()
        for holder in holders {
            let certificate = try refusingOnError {
                try Certificate.first(in: folder.certificateFile(of: holder))
            }
            if holder.member == nil {
                record.clients.append(
                    .with {
                        $0.name = holder.commonName
                        $0.pin = certificate.pin
                        $0.issuer = ca.certificate.pin
                        $0.stored = $0.issuer
                        $0.expires = certificate.notAfter
                        $0.lifetimeSeconds = ManagedCA.lifetimeSeconds
                    })
            } else if let member = survey.members.first(where: { $0.name == holder.name }) {
                try checkKey(of: member, is: certificate.pin, endpoints)
                record.hosts.append(
                    .with {
                        $0.name = holder.name
                        $0.pin = certificate.pin
                    })
            }
        }
        if let stray = survey.members.first(where: { member in
            !record.hosts.contains { $0.name == member.name }
        }) {
            throw .refused(
                RowText.line("\(folder.path) has no folder for the member \(stray.name)"))
        }
        return record
    }

    /// Refuses a member that does not have the key in its folder, since it could never fetch the CA's key.
    private static func checkKey(
        of member: Survey.Member, is pin: String, _ endpoints: EndpointFlags
    ) throws(CommandError) {
        guard let url = member.row.clientURLs.first.flatMap(EndpointURL.init(valid:)),
            let served = endpoints.target(url).servedCertificate(), served.pin != pin
        else { return }
        throw .refused(RowText.line("\(member.name) uses another key than the one in its folder"))
    }
}
