// CACommands.swift: the list of `martlet ca …`, and `martlet ca status`.
// Belongs here: its flags and output. Never here: changing the record.

internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Offline
internal import Settings

enum CACommands {
    static let all = ApplicationCommands.all + [status, RotateCommand.command]

    private static let status = Command(
        words: ["ca", "status"],
        spec: CommandSpec(
            usage: "ca status", purpose: "list the hosts and applications of a managed CA",
            summary: """
                Lists the hosts that may have the key of the cluster's managed CA, the applications that may renew their
                certificates, and withdrawn certificates that have not expired. KEY and CA are the first digits of the
                digests of their public keys.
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
        func row(_ client: CARecord.Client, _ kind: String) -> [String] {
            [client.name, kind, client.pin, client.issuer, Units.time(seconds: client.expires)]
        }
        let clients =
            record.clients.map {
                row(
                    $0,
                    $0.pin.isEmpty ? "withdrawn" : $0.guestCA.isEmpty ? "application" : "client-ca")
            }
            + record.liveWithdrawn(now: WallClock.secondsSince1970).map {
                row($0, $0.isLockedOut ? "locked-out" : "withdrawn")
            }
        guard !format.isJSON else {
            let keys = ["name", "kind", "key", "ca", "expires"]
            let objects = (hosts + clients).map {
                JSON(zip(keys, $0).map { ($0, JSON($1.isEmpty ? nil : $1)) })
            }
            return try format.finish([
                ("cas", JSON(strings: record.authorities.map(\.pin))),
                (
                    "rotation",
                    JSON(record.isPreparedForRotation ? "replacing-keys" : phaseName(record.phase))
                ),
                ("exposed_to", JSON(strings: record.exposed(members: members))),
                ("certificates", JSON(objects)),
            ])
        }
        let rows = (hosts + clients).map { row -> [String] in
            let pins = row[2...3].map { String($0.prefix(CARecord.shownPinLength)) }
            return (row[...1] + pins + row[4...]).map { $0.isEmpty ? "-" : RowText.line($0) }
        }
        Console.printLine(
            TextTable.lines([["NAME", "KIND", "KEY", "CA", "EXPIRES"]] + rows).joined(
                separator: "\n"))
        guard !record.isPreparedForRotation else {
            return Console.printLine("\nThe rotation has no new CA yet: run \"martlet ca rotate\".")
        }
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
}
