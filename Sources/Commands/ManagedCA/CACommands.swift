// CACommands.swift: `martlet ca status` and `martlet ca rotate`.
// Belongs here: their flags and output. Never here: the phases of a rotation (CARecord+Rules.swift).

internal import Etcd
internal import Formatting
internal import Glibc
internal import Machine
internal import Member
internal import Offline
internal import Settings

enum CACommands {
    static let all = [status] + ApplicationCommands.all + [rotate, AdoptCommand.command]

    private static let status = Command(
        words: ["ca", "status"],
        spec: CommandSpec(
            usage: "ca status", purpose: "list the hosts and applications of a managed CA",
            summary: """
                Lists the hosts that may have the key of the cluster's managed CA, and the applications that may renew
                their certificates. KEY and CA are the first digits of the digests of their public keys.
                """,
            fileCount: 0, flags: [OutputFormat.flag] + EndpointFlags.all),
        run: show)

    private static func show(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let response = try CAClient(flags).call(.read)
        let record = response.record
        let members = response.members.map(\.hostName)
        let hosts = record.hosts.map {
            [$0.name, members.contains($0.name) ? "member" : "admitted", $0.pin, $0.issuer, ""]
        }
        let clients = record.clients.map {
            [
                $0.name, $0.pin.isEmpty ? "withdrawn" : "application", $0.pin, $0.issuer,
                Units.time(seconds: $0.expires),
            ]
        }
        guard !format.isJSON else {
            let keys = ["name", "kind", "key", "ca", "expires"]
            let objects = (hosts + clients).map {
                JSON(zip(keys, $0).map { ($0, JSON($1.isEmpty ? nil : $1)) })
            }
            return try format.finish([
                ("cas", JSON(strings: record.authorities.map(\.pin))),
                ("rotation", JSON(phaseName(record.phase))),
                ("exposed_to", JSON(strings: record.exposed(members: members))),
                ("certificates", JSON(objects)),
            ])
        }
        let rows = (hosts + clients).map { row in
            [row[0], row[1], String(row[2].prefix(8)), String(row[3].prefix(8)), row[4]].map {
                $0.isEmpty ? "-" : RowText.line($0)
            }
        }
        Console.printLine(
            TextTable.lines([["NAME", "KIND", "KEY", "CA", "EXPIRES"]] + rows).joined(
                separator: "\n"))
        guard record.phase != .steady, let new = record.authorities.last else { return }
        let next =
            record.phase == .awaitingClients
            ? " --clients-updated\" once the applications have renewed" : "\""
        Console.printLine(
            "\nThe rotation to the CA \(new.pin.prefix(8)) is not finished: run \"martlet ca rotate\(next)."
        )
    }

    private static func phaseName(_ phase: CARecord.Phase) -> String {
        let names: [CARecord.Phase: String] = [
            .steady: "none", .trusting: "trusting", .awaitingClients: "awaiting-clients",
            .switching: "switching",
        ]
        return names[phase] ?? "unknown"
    }

    private static let rotate = Command(
        words: ["ca", "rotate"],
        spec: CommandSpec(
            usage: "ca rotate", purpose: "replace a managed CA without downtime",
            summary: """
                Replaces the cluster's managed CA, and voids all tokens. The first run makes all members trust a new CA.
                Once the applications have renewed their files and loaded them, run it with --clients-updated: the
                members then replace their certificates, and drop the old CA. It needs every member, and continues
                where it was interrupted.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "clients-updated", default: "false",
                    help:
                        "Confirms that all applications have loaded the files from \"martlet ca renew\"."
                ),
                CommandFlag(
                    "key-rotated", default: "false",
                    help:
                        "With encrypted backups, confirms that \"martlet backup encrypt --rotate\" has just been run."
                ),
                CommandFlag("wait", default: "1m", help: "How long to wait for the members."),
            ] + EndpointFlags.all),
        run: rotateCA)

    private static func rotateCA(_ flags: CommandFlags) throws(CommandError) {
        let client = try CAClient(flags)
        let deadline = try flags.deadline(after: "wait")
        let isConfirmed = try flags.boolean("clients-updated")
        let before = try client.call(.read).record
        guard !isConfirmed || before.phase != .steady else {
            // The members finish a confirmed rotation even if the command was interrupted.
            try checkNotExposed(before)
            return Console.printLine(
                "Any earlier rotation is complete, so nothing was changed. \"martlet ca rotate\" begins one."
            )
        }
        if before.phase == .steady, try !flags.boolean("key-rotated") {
            try checkHasNoRecoveryKey(flags)
        }
        var response = try client.call(
            isConfirmed && before.phase == .awaitingClients ? .confirmClients : .rotate
        ) {
            $0.name = before.authorities.first?.pin ?? ""
        }
        var poll = Poll(until: deadline)
        while [.trusting, .switching].contains(response.record.phase) {
            guard poll.pause() else {
                let names = response.record.awaited(members: response.members.map(\.hostName))
                throw .refused(
                    RowText.line(
                        "the rotation waits for \(names.joined(separator: ", ")): see \"martlet status\". It continues "
                            + "once they are started, repaired or removed; then run this command again"
                    ))
            }
            response = try client.call(.read)
        }
        let record = response.record
        guard record.phase == .steady else { return instruct(record) }
        guard record.authorities.first?.pin != before.authorities.first?.pin else {
            throw .refused(
                "the rotation was canceled, because a host has left: run \"martlet ca rotate\" again"
            )
        }
        try checkNotExposed(record)
        Console.printLine(
            """
            The rotation is complete: the members drop the old CA, and applications do at their next renewal.
            Connections with old certificates stay open. After a leak, end them with a rolling restart.
            """)
    }

    private static func checkHasNoRecoveryKey(_ flags: CommandFlags) throws(CommandError) {
        guard try ConfigClient(flags).read().record.backup.hasKey else { return }
        throw .refused(
            "a member's disk also has the recovery key, with which its holder would find the new CA's key in the "
                + "backups. Run \"martlet backup encrypt --rotate\", and replace the bucket's access key. Then repeat "
                + "this command with --key-rotated")
    }

    private static func checkNotExposed(_ record: CARecord) throws(CommandError) {
        guard let names = record.authorities.last?.exposedTo, !names.isEmpty else { return }
        throw .refused(
            RowText.line(
                "no rotation is under way, but \(names.joined(separator: ", ")) had the present CA's key and left: "
                    + "run \"martlet ca rotate\""))
    }

    private static func instruct(_ record: CARecord) {
        let late = record.clientsToRenew(now: WallClock.secondsSince1970)
        Console.printLine(
            RowText.line(
                "All members trust the new CA. These have its key: \(record.hosts.map(\.name).joined(separator: ", "))."
            ))
        if !late.isEmpty {
            Console.printLine(
                RowText.line(
                    "Run \"martlet ca renew\" with the folder of: \(late.joined(separator: ", ")).")
            )
        }
        Console.printLine(
            """
            Restart the applications that read ca.pem only at startup, as kube-apiserver does.
            Then run: martlet ca rotate --clients-updated
            """)
    }
}
