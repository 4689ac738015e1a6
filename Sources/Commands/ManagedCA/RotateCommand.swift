// RotateCommand.swift: `martlet ca rotate`: replaces a managed CA, and the members' own keys.
// Belongs here: its flags, the order of its requests, and its output. Never here: the phases (CARecord+Rules.swift).
// The members' keys are replaced before the new CA exists, so that a copy of an old one cannot fetch that CA's key.

internal import Diagnostics
internal import Etcd
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

enum RotateCommand {
    static let command = Command(
        words: ["ca", "rotate"],
        spec: CommandSpec(
            usage: "ca rotate", purpose: "replace a managed CA without downtime",
            summary: """
                Replaces the cluster's managed CA, and voids all tokens. The first run replaces the members' own keys,
                and makes them trust a new CA. Once the applications have renewed their files and loaded them, run it
                with --clients-updated: the members then replace their certificates, and drop the old CA. It needs
                every member, and continues where it was interrupted.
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
                CommandFlag.yes,
            ] + EndpointFlags.all),
        run: rotateCA)

    private static func rotateCA(_ flags: CommandFlags) throws(CommandError) {
        let client = try CAClient(flags)
        let deadline = try flags.deadline(after: "wait")
        let isConfirmed = try flags.boolean("clients-updated")
        var response = try client.call(.read)
        let before = response.record
        guard !isConfirmed || before.phase != .steady else {
            guard !before.isPreparedForRotation else {
                throw .refused("the rotation has only begun: run \"martlet ca rotate\" first")
            }
            // The members finish a confirmed rotation even if the command was interrupted.
            try checkNotExposed(before)
            let survey = try client.awaitConfirmation(
                of: response, as: "the present CA", until: deadline)
            Console.printLine(
                "Any earlier rotation is complete, so nothing was changed. \"martlet ca rotate\" begins one."
            )
            return nameOrphans(in: survey)
        }
        try checkUpgraded(client.survey())
        // A recovery key from before the members had new keys may have been fetched with an old one.
        let continues =
            try flags.boolean("key-rotated") && before.isPreparedForRotation
            && before.hostsWithOldKeys.isEmpty
        if before.phase == .steady, !continues {
            try replaceKeys(after: before, by: client, until: deadline)
            try checkHasNoRecoveryKey(flags)
        }
        let confirms = isConfirmed && before.phase != .trusting
        if confirms { try checkAllAreMembers(response) }
        if confirms, before.phase == .awaitingClients {
            try confirmCutOff(before, by: client, flags)
        }
        response = try client.call(confirms ? .confirmClients : .rotate) {
            $0.name = before.authorities.first?.pin ?? ""
            $0.hasNewKeys = true
        }
        response = try follow(response, by: client, until: deadline)
        let record = response.record
        guard
            record.phase != .steady
                || record.authorities.first?.pin != before.authorities.first?.pin
        else {
            throw .refused(
                "the rotation was canceled, because a host has left: run \"martlet ca rotate\" without flags"
            )
        }
        let survey = try client.awaitConfirmation(of: response, as: "this step", until: deadline)
        client.awaitBackup(of: record)
        guard record.phase == .steady else { return instruct(record) }
        try checkNotExposed(record)
        guard record.authorities[0].keyRound > 0 else {
            throw .refused(
                "the CA is replaced, but an earlier release began this rotation and kept the members' own keys: run "
                    + "\"martlet ca rotate\" again")
        }
        Console.printLine(
            "The rotation is complete: the members have dropped the old CA, and applications do at their next renewal."
        )
        nameOrphans(in: survey)
    }

    private static func replaceKeys(
        after before: CARecord, by client: CAClient, until deadline: UInt64
    )
        throws(CommandError)
    {
        let response = try follow(try client.call(.replaceKeys), by: client, until: deadline)
        guard response.record.keyRound > before.keyRound else {
            throw .refused(
                "the leader's release cannot replace the members' keys: upgrade all members")
        }
        try client.awaitConfirmation(
            of: response, as: "the replacement of the members' keys", until: deadline)
    }

    /// Waits until the record awaits no member.
    private static func follow(_ first: CAResponse, by client: CAClient, until deadline: UInt64)
        throws(CommandError) -> CAResponse
    {
        var response = first
        var poll = Poll(until: deadline)
        var failure: CommandError?
        while true {
            let names = response.record.awaited(members: response.members.map(\.hostName))
            guard !names.isEmpty else { return response }
            guard poll.pause() else {
                if let failure { throw failure }
                throw .refused(
                    RowText.line(
                        "the rotation waits for \(names.joined(separator: ", ")): see \"martlet status\". Once they "
                            + "are started, repaired or removed, run this command again"))
            }
            // This command's own key and certificate do not match for the moment in which its member replaces them.
            do throws(CommandError) {
                response = try client.call(.read)
                failure = nil
            } catch {
                failure = error
            }
        }
    }

    /// Only the operator knows whether a host that is no member, as after a recovery, will come back.
    private static func checkAllAreMembers(_ response: CAResponse) throws(CommandError) {
        let members = response.members.map(\.hostName)
        let absent = response.record.hosts.map(\.name).filter { !members.contains($0) }
        guard !absent.isEmpty else { return }
        throw .refused(
            RowText.line(
                "these hosts are no members now, and would be locked out: \(absent.joined(separator: ", ")). Start "
                    + "them and repeat this command. If they are gone, first run \"martlet ca rotate\" without flags"
            ))
    }

    /// Asks before the last step drops a CA whose certificates are still in use.
    private static func confirmCutOff(
        _ record: CARecord, by client: CAClient, _ flags: CommandFlags
    )
        throws(CommandError)
    {
        // The leader refuses the step for these, and names them.
        guard record.clientsToRenew(now: WallClock.secondsSince1970).isEmpty else { return }
        let dropped = Certificate.all(pem: record.authorities[0].pem + record.guestCAs).map(
            \.keyDigest)
        let own = record.hosts.flatMap(\.keys)
        // An application that is not connected has its renewed files for the next time.
        let renewed = record.clients.map(\.pin)
        try ConnectedClients(client).confirm(
            cuttingOff: {
                dropped.contains($0.issuer) && !own.contains($0.pin)
                    && ($0.isConnected
                        || !renewed.contains($0.pin) && $0.name != CARecord.administrator)
            },
            remedy:
                "They use certificates of the old CA. Restart each with renewed or new files first.",
            flags)
    }

    private static func checkUpgraded(_ survey: Survey) throws(CommandError) {
        let older = survey.members.filter { $0.report?.ca?.managesKeys == false }.map(\.name)
        guard !older.isEmpty else { return }
        throw .refused(
            RowText.line(
                "nothing was changed, because these members cannot replace their keys until they are upgraded: "
                    + older.joined(separator: ", ")))
    }

    /// Names the clients that a finished rotation of either kind of CA has left behind.
    static func nameOrphans(in survey: Survey) {
        guard !survey.orphanedClients.isEmpty else { return }
        Console.printLine(
            RowText.line(
                "These clients are still connected with certificates of the old CA: "
                    + "\(survey.orphanedClients.joined(separator: ", ")). Restart them with renewed files, or they "
                    + "will fail at their next connection."))
    }

    private static func checkHasNoRecoveryKey(_ flags: CommandFlags) throws(CommandError) {
        guard try ConfigClient(flags).read().record.backup.hasKey else { return }
        throw .refused(
            "the members have new keys. But a member's disk also has the recovery key, with which its holder would "
                + "find the new CA's key in the backups. Run \"martlet backup encrypt --rotate\" now, and replace the "
                + "bucket's access key. Then repeat this command with --key-rotated")
    }

    private static func checkNotExposed(_ record: CARecord) throws(CommandError) {
        guard let names = record.authorities.last?.exposedTo, !names.isEmpty else { return }
        throw .refused(
            RowText.line(
                "no rotation is under way, but \(names.joined(separator: ", ")) had the present CA's key and left: "
                    + "run \"martlet ca rotate\""))
    }

    private static func instruct(_ record: CARecord) {
        let late = record.clientsToRenew(now: WallClock.secondsSince1970).filter {
            !record.isGuest($0)
        }
        Console.printLine(
            RowText.line(
                "All members trust the new CA. These have its key: \(record.hosts.map(\.name).joined(separator: ", "))."
            ))
        if record.liveWithdrawn(now: WallClock.secondsSince1970).contains(where: {
            $0.name == CARecord.administrator
        }) {
            Console.printLine(
                "The folder admin of \"martlet init\" ends with the old CA, so run the last step on a member."
            )
        }
        if !late.isEmpty {
            Console.printLine(
                RowText.line(
                    "Run \"martlet ca renew\" with the folder of: \(late.joined(separator: ", ")).")
            )
        }
        if !record.guestCAs.isEmpty { Console.printLine("\(CARecord.guestAdvice).") }
        Console.printLine(
            """
            Restart the applications that read ca.pem only at startup, as kube-apiserver does.
            Then run: martlet ca rotate --clients-updated
            """)
    }
}
