// WithdrawCommand.swift: `martlet ca withdraw`: locks an application's key out, or the clients of etcd's CA.
// Belongs here: its flags, its question and its output. Never here: the record's rules (CARecord+Clients.swift).

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Offline
internal import Transport

enum WithdrawCommand {
    static let command = Command(
        words: ["ca", "withdraw"],
        spec: CommandSpec(
            usage: "ca withdraw NAME", purpose: "lock an application's key out",
            summary: """
                Makes all members refuse an application's key, and close its connections. NAME stands for all keys that
                had that name; a KEY from "martlet ca status" selects one. The name \(CARecord.guestName) stands for all
                certificates of a migrated etcd, and the command asks first if any of them is in use.
                NAME can also be a host that is no member anymore, as after a recovery.
                """,
            fileCount: 1,
            flags: [
                CommandFlag(
                    "overlap", default: "",
                    help:
                        "Let the key work for this long, such as 1h, while its successor is rolled out."
                ),
                CommandFlag(
                    "now", default: "false", help: "Lock the key out at once, which is the default."
                ),
                CommandFlag.yes,
            ] + EndpointFlags.all),
        run: run)

    /// How long the members may take to confirm a withdrawal.
    private static let confirmationNanoseconds: UInt64 = 10_000_000_000

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let name = flags.files[0]
        let overlap =
            flags.isGiven("overlap")
            ? try flags.seconds("overlap", in: 1...CARecord.overlapSecondsMax) : nil
        if try flags.boolean("now") { try flags.refuse(["overlap"], "contradicts --now") }
        let client = try CAClient(flags)
        if overlap != nil { try client.checkListsKeys(for: "--overlap") }
        let present = try client.call(.read)
        if present.record.isAbsentHost(name, members: present.members.map(\.hostName)) {
            try flags.refuse(["overlap"], "is not for hosts")
            return try lockOut(host: name, by: client)
        }
        try confirmGuests(among: present.record.keys(named: name), by: client, flags)
        let response = try client.call(overlap == nil ? .lockOut : .withdraw) {
            $0.name = name
            $0.seconds = overlap ?? 0
        }
        let keys = response.record.keys(named: name)
        let working = keys.filter { !$0.isLockedOut }
        guard let newest = keys.last, working.allSatisfy({ overlap != nil && $0.deadline > 0 })
        else {
            throw .refused("the leader's release cannot lock a key out: upgrade all members")
        }
        // By the time that the command is repeated, the name may also stand for a successor.
        let again = "martlet ca withdraw \(newest.pin.prefix(CARecord.shownPinLength))"
        try client.awaitConfirmation(
            of: response, as: overlap == nil ? "the lock-out" : "the withdrawal",
            again: "\"\(again)\(overlap == nil ? "" : " --overlap=\(flags.text("overlap"))")\"",
            until: MonotonicClock.nanoseconds + confirmationNanoseconds)
        client.awaitBackup(of: response.record)
        let subject =
            newest.guestCA.isEmpty
            ? "the key of \(RowText.line(name))" : "the certificates from etcd's CA"
        if let end = working.map(\.end).max() {
            Console.printLine(
                "All members will refuse \(subject) from \(Units.time(seconds: end)). To end that overlap now, run: "
                    + again)
        } else {
            let whose = newest.guestCA.isEmpty ? "its" : "their"
            Console.printLine(
                "All members refuse \(subject), and have closed \(whose) connections.")
        }
        guard newest.guestCA.isEmpty, !response.record.guests.isEmpty else { return }
        Console.printLine(
            "A certificate with that name from etcd's CA still works, until you withdraw \(CARecord.guestName)."
        )
    }

    private static func lockOut(host name: String, by client: CAClient) throws(CommandError) {
        try client.checkListsKeys(for: "locking a host out")
        let response = try client.call(.lockOut) { $0.name = name }
        try client.awaitConfirmation(
            of: response, as: "the lock-out",
            until: MonotonicClock.nanoseconds + confirmationNanoseconds)
        client.awaitBackup(of: response.record)
        let host = RowText.line(name)
        guard response.record.listing == .confirmed else {
            throw .refused(
                "all members refuse the recorded keys of the host \(host), but any other key from its disk works "
                    + "until you run \"martlet ca confirm\"")
        }
        Console.printLine(
            "All members refuse the keys of the host \(host). See \"martlet status\".")
    }

    /// Asks before the clients of a whole CA are cut off, because nobody has listed them.
    private static func confirmGuests(
        among keys: [CARecord.Client], by client: CAClient, _ flags: CommandFlags
    )
        throws(CommandError)
    {
        let guests = keys.filter { !$0.isLockedOut }
        let issuers = Certificate.all(pem: guests.map(\.guestCA).joined()).map(\.keyDigest)
        guard !issuers.isEmpty else { return }
        try ConnectedClients(client).confirm(
            cuttingOff: { issuers.contains($0.issuer) },
            remedy:
                "Give each a certificate from \"martlet ca issue\", unless it is meant to stop.",
            flags)
    }
}
