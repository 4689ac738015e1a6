// CACommands.swift: the list of `martlet ca …`, and `martlet ca status`.
// Belongs here: its flags and output. Never here: changing the record.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

enum CACommands {
    static let all =
        ApplicationCommands.all + [WithdrawCommand.command, status, RotateCommand.command]
        + ConfirmCommands.all

    private static let status = Command(
        words: ["ca", "status"],
        spec: CommandSpec(
            usage: "ca status", purpose: "list the hosts and applications of a managed CA",
            summary: """
                Lists the hosts and applications that the cluster's managed CA admits, with their rights, and withdrawn
                certificates that have not expired. Then it lists who is connected, or was within a day, by CA. KEY and
                CA are the first digits of the digests of their public keys.
                """,
            fileCount: 0, flags: [OutputFormat.flag] + EndpointFlags.all),
        run: show)

    private static func show(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let client = try CAClient(flags)
        let response = try client.call(.read)
        let record = response.record
        let members = response.members.map(\.hostName)
        let listed = certificates(in: record, members: members)
        let seen = ConnectedClients(client)
        let connected = connections(seen, in: record)
        guard !format.isJSON else {
            func objects(_ keys: [String], _ rows: [[String]]) -> JSON {
                JSON(rows.map { JSON(zip(keys, $0).map { ($0, JSON($1.isEmpty ? nil : $1)) }) })
            }
            return try format.finish([
                ("cas", JSON(strings: record.authorities.map(\.pin))),
                (
                    "rotation",
                    JSON(record.isPreparedForRotation ? "replacing-keys" : phaseName(record.phase))
                ),
                ("exposed_to", JSON(strings: record.exposed(members: members))),
                (
                    "certificates",
                    objects(["name", "kind", "key", "ca", "expires", "rights"], listed)
                ),
                ("admits_unknown_keys", JSON(record.listing != .confirmed)),
                ("clients", objects(["client", "address", "key", "ca", "state"], connected)),
                ("unlisted_members", JSON(strings: seen.silent)),
            ])
        }
        let sections = [
            table(["NAME", "KIND", "KEY", "CA", "EXPIRES", "RIGHTS"], listed),
            connected.isEmpty
                ? nil : table(["CLIENT", "ADDRESS", "KEY", "CA", "STATE"], connected),
            seen.gap.map(RowText.line), listingNotice(record), rotationNotice(record),
        ]
        Console.printLine(sections.compactMap { $0 }.joined(separator: "\n\n"))
    }

    /// Shortens the pins, which are in the third and fourth column.
    private static func table(_ titles: [String], _ rows: [[String]]) -> String {
        let cells = rows.map { row in
            row.enumerated().map { index, text in
                let isPin = (2...3).contains(index) && JoinToken.isDigest(text)
                return text.isEmpty
                    ? "-"
                    : RowText.line(isPin ? String(text.prefix(CARecord.shownPinLength)) : text)
            }
        }
        return TextTable.lines([titles] + cells).joined(separator: "\n")
    }

    private static func certificates(in record: CARecord, members: [String]) -> [[String]] {
        func row(_ client: CARecord.Client, _ kind: String) -> [String] {
            let rights = record.listing == .unused ? max(client.rights, .operator) : client.rights
            return [
                client.name, kind, client.pin, client.issuer,
                Units.time(seconds: client.isLockedOut ? client.expires : client.end),
                client.isLockedOut ? "" : "\(rights)",
            ]
        }
        let hosts = record.hosts.map {
            [
                $0.name, members.contains($0.name) ? "member" : "admitted", $0.pin, $0.issuer, "",
                "\(Rights.administrator)",
            ]
        }
        let clients = record.clients.map {
            row($0, $0.pin.isEmpty ? "withdrawn" : $0.guestCA.isEmpty ? "application" : "client-ca")
        }
        return hosts + clients
            + record.liveWithdrawn(now: WallClock.secondsSince1970).map {
                row($0, $0.isLockedOut ? "locked-out" : "withdrawn")
            }
    }

    /// Leaves out the hosts' own keys, such as that of this command.
    private static func connections(_ seen: ConnectedClients, in record: CARecord) -> [[String]] {
        let own = record.hosts.flatMap(\.keys)
        let cas = Certificate.all(pem: record.authorities.map(\.pem).joined() + record.guestCAs)
        return seen.all.filter { !own.contains($0.pin) }.map { client in
            let pin = cas.first { $0.keyDigest == client.issuer }?.pin
            let isGuest = record.guests.contains { $0.pin == pin }
            return [
                client.name, client.host, client.pin,
                isGuest ? CARecord.guestName : pin ?? client.issuerName,
                (client.isConnected ? "connected" : "recent")
                    + (client.isUnknown ? ", unknown key" : ""),
            ]
        }
    }

    private static func listingNotice(_ record: CARecord) -> String? {
        guard !record.isEmpty, record.listing != .confirmed else { return nil }
        return record.listing == .unused
            ? "Until all members run 0.13.0, every certificate of this CA can administer the cluster."
            : "Unknown keys of this CA are admitted too, until you run \"martlet ca confirm\"."
    }

    private static func rotationNotice(_ record: CARecord) -> String? {
        guard !record.isPreparedForRotation else {
            return "The rotation has no new CA yet: run \"martlet ca rotate\"."
        }
        guard record.phase != .steady, let new = record.authorities.last else { return nil }
        let next =
            record.phase == .awaitingClients
            ? " --clients-updated\" once the applications have renewed" : "\""
        return
            "The rotation to the CA \(new.pin.prefix(8)) is not finished: run \"martlet ca rotate\(next)."
    }

    private static func phaseName(_ phase: CARecord.Phase) -> String {
        let names: [CARecord.Phase: String] = [
            .steady: "none", .trusting: "trusting", .awaitingClients: "awaiting-clients",
            .switching: "switching",
        ]
        return names[phase] ?? "unknown"
    }
}
