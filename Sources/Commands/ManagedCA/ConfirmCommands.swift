// ConfirmCommands.swift: `martlet ca confirm` and `ca wiped`: facts about keys that only the operator knows.
// Belongs here: their flags, questions and output. Never here: their effect (CARecord+Admission.swift).

internal import Diagnostics
internal import Etcd
internal import Machine
internal import Member
internal import Offline
internal import Transport

enum ConfirmCommands {
    static let all = [confirm, wiped]

    private static let confirm = Command(
        words: ["ca", "confirm"],
        spec: CommandSpec(
            usage: "ca confirm",
            purpose: "refuse the keys that \"martlet ca status\" does not list",
            summary: """
                After an upgrade, an adoption or a restore, the cluster also admits keys that its CA has signed and its
                list lacks. This command ends that. It first names the unknown keys that are in use, and asks.
                On a standby, it also takes the source's present revocation list.
                """,
            fileCount: 0, flags: SourceClients.flags + [CommandFlag.yes] + EndpointFlags.all),
        run: confirmKeys)

    private static func confirmKeys(_ flags: CommandFlags) throws(CommandError) {
        guard flags.text("source-clients") != "none" else {
            throw .usage(
                "to refuse the source's clients, run \"martlet ca withdraw \(CARecord.guestName)\"")
        }
        let revocations = try SourceClients.revocations(in: flags)
        let client = try CAClient(flags)
        try client.checkListsKeys(for: "confirming the keys")
        let before = try client.call(.read)
        if before.record.listing != .confirmed {
            // A member that the record knows by another key would be locked out.
            try checkMembers(of: before, by: client)
            let absent = before.record.absentHosts(members: before.members.map(\.hostName))
            try ConnectedClients(client).confirm(
                cuttingOff: \.isUnknown,
                besides: absent.map {
                    "The host \($0) is no member, and will need a new token to return."
                },
                remedy:
                    "If one of them is yours, first give it a certificate from \"martlet ca issue\".",
                flags)
        }
        let response = try client.call(.confirmKeys) { $0.revocations = revocations }
        try client.awaitConfirmation(
            of: response, as: "the confirmation", until: MonotonicClock.nanoseconds + 10_000_000_000
        )
        client.awaitBackup(of: response.record)
        Console.printLine("All members admit only the keys that \"martlet ca status\" lists.")
        guard revocations != nil else { return }
        let count = Set(response.record.guests.flatMap { $0.revocations?.serials ?? [] }).count
        Console.printLine(
            "They accept the certificates from etcd's CA"
                + (count == 0 ? "." : ", except \(count) that it has revoked."))
    }

    private static func checkMembers(of response: CAResponse, by client: CAClient)
        throws(CommandError)
    {
        let obstacles = CAClient.obstacles(of: response, in: client.survey(), to: .empty)
        guard !obstacles.isEmpty else { return }
        throw .refused(
            RowText.line(
                "nothing was changed, because the keys of these members cannot be checked: "
                    + "\(obstacles.joined(separator: ", ")). Start, repair or remove them"))
    }

    private static let wiped = Command(
        words: ["ca", "wiped"],
        spec: CommandSpec(
            usage: "ca wiped HOST",
            purpose: "record that a former host's disk is wiped or destroyed",
            summary: """
                Ends the warning about one former host, without a rotation. Run it only if that host's disk, and every
                image or backup of it, is wiped or destroyed.
                """,
            fileCount: 1, flags: EndpointFlags.all),
        run: confirmWiped)

    private static func confirmWiped(_ flags: CommandFlags) throws(CommandError) {
        let name = flags.files[0]
        let client = try CAClient(flags)
        try client.checkListsKeys(for: "this command")
        let response = try client.call(.confirmWiped) { $0.name = name }
        client.awaitFollowers(of: response.record)
        let others = response.record.exposed(members: response.members.map(\.hostName))
        Console.printLine(
            RowText.line(
                "Recorded that the disk of the former \(name) is gone."
                    + (others.isEmpty
                        ? ""
                        : " The warning stays for these former hosts: \(others.joined(separator: ", ")).")
            )
        )
    }
}
