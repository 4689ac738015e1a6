// RotateCACommand.swift: `martlet cert rotate-ca`: replaces a cluster's CA in steps that cannot be taken too early.
// Belongs here: the flags, the order of the steps, and the instructions. Never here: files (CARotation.swift), the
// checks of the cluster (RotationGate.swift).

internal import Diagnostics
internal import Member
internal import Offline
internal import Transport

enum RotateCACommand {
    private typealias Step = CARotation.Step

    static let command = Command(
        words: ["cert", "rotate-ca"],
        spec: CommandSpec(
            usage: "cert rotate-ca [STEP]", purpose: "replace the CA without downtime",
            summary: """
                Replaces the CA in four steps: "trust" adds a new CA to every ca.pem, "issue" replaces the
                certificates, "retire" removes the old CA, and "finish" verifies the result. Copy the files to the
                members and clients after each step. A step is refused until the previous one has reached every
                member, and can be repeated. Without STEP, the command shows what to do next. It connects with the
                files in the folder admin.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [
                CertCommand.folderFlag, InitCommand.ttlFlag,
                CommandFlag(
                    "clients-updated", default: "false",
                    help: "Confirms that all clients use the previous step's files."),
                CommandFlag(
                    "new-client-keys", default: "false",
                    help: "With \"issue\", also replace the clients' keys, as after a leak."),
                CommandFlag(
                    "endpoints", default: "", isList: true,
                    help: "Client URLs of members. Defaults to those in their folders."),
                EndpointFlags.timeoutFlag, CommandFlag.yes,
            ]),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let folder = try ClusterFolder(locking: flags.text("dir"))
        var rotation = try CARotation(in: folder)
        if let rotation, flags.files != ["\(rotation.step)"], try !rotation.isWritten() {
            throw .refused(
                "the files are incomplete, so copy none yet. First run: \(line(rotation.step, folder))"
            )
        }
        guard let word = flags.files.first else {
            return try instruct(after: rotation?.step, folder)
        }
        guard flags.files.count == 1, let step = Step(name: word) else {
            throw .usage("STEP must be trust, issue, retire or finish")
        }
        let days = try InitCommand.days(flags)
        let replacesKeys = try flags.boolean("new-client-keys")
        let next = rotation?.step.next ?? .trust
        if step == .finish, rotation == nil, try !folder.retiredCAs().isEmpty {
            try checkReady(for: step, RotationGate(folder: folder, rotation: nil), flags)
            return Console.printLine("The last rotation is complete.")
        }
        guard step == next || step == rotation?.step else {
            let state =
                rotation.map { "the last step was \"\($0.step)\"" } ?? "no rotation is under way"
            throw .refused(
                "\(state), so nothing was changed. The next command is: \(line(next, folder))")
        }
        if step != .issue { try flags.refuse(["new-client-keys"], "belongs to the step \"issue\"") }
        if step == next {
            try checkReady(for: step, RotationGate(folder: folder, rotation: rotation), flags)
            if step == .retire, let old = rotation?.old.certificate.keyDigest {
                try ConnectedClients(
                    CAClient(try EndpointFlags(administratorOf: folder, flags: flags))
                ).confirm(
                    cuttingOff: { $0.issuer == old && $0.isConnected },
                    remedy:
                        "They use certificates of the old CA. Restart each with its new files first.",
                    flags)
            }
            if step == .finish, let kept = try rotation?.finish() {
                Console.printLine(
                    """
                    The rotation is complete: no member trusts the old CA. You may delete \(kept.shellWord)/old.key.
                    Connections with old certificates stay open. After a leak, end them with a rolling restart.
                    """)
                let endpoints = try EndpointFlags(
                    administratorOf: folder, flags: flags)
                return RotateCommand.nameOrphans(in: CAClient(endpoints).survey())
            }
            try rotation?.advance(replacingClientKeys: replacesKeys)
            if rotation == nil { rotation = try CARotation(beginningIn: folder, days: days) }
        } else if replacesKeys, rotation?.replacesClientKeys == false {
            throw .refused(
                "\"issue\" has already kept the clients' keys: finish this rotation, and begin another"
            )
        }
        try rotation?.writeFiles(days: days)
        try instruct(after: step, folder)
    }

    private static func checkReady(for step: Step, _ gate: RotationGate, _ flags: CommandFlags)
        throws(CommandError)
    {
        var obstacles = try gate.obstacles(
            EndpointFlags(administratorOf: gate.folder, flags: flags))
        if [.issue, .retire].contains(step), try !flags.boolean("clients-updated") {
            obstacles.append(
                "clients cannot be checked: once all have loaded their new files, add --clients-updated"
            )
        }
        guard obstacles.isEmpty else {
            throw .refused(
                (["the cluster is not ready for \"\(step)\", so nothing was changed:"]
                    + obstacles.map { RowText.line("  - \($0)") })
                    .joined(separator: "\n"))
        }
        // A member may have received its files just before its check.
        CheckedPoll.awaitCaches()
    }

    private static func instruct(after step: Step?, _ folder: ClusterFolder) throws(CommandError) {
        guard let step else {
            return Console.printLine(
                "No rotation is under way. To begin one, run: \(line(.trust, folder))")
        }
        let holders = try folder.holders()
        let files = step == .issue ? "*.{key,pem}" : "ca.pem"
        let clients = holders.filter { $0.member == nil }.map(\.name).joined(separator: ", ")
        var lines = [
            "Step \(step.rawValue + 1) of 4, \"\(step)\". Copy the files; members load them without a restart:"
        ]
        lines += holders.compactMap(\.member).map {
            "    \(InitCommand.copyCommand(folder, $0, files: files))"
        }
        lines += [
            "Give each client (\(clients)) the \(files) of its folder. Restart those that read it only at startup.",
            "Then run: \(line(step.next, folder))",
        ]
        Console.printLine(lines.joined(separator: "\n"))
    }

    private static func line(_ step: Step, _ folder: ClusterFolder) -> String {
        "martlet cert rotate-ca \(step) --dir \(folder.path.shellWord)"
            + ([.issue, .retire].contains(step) ? " --clients-updated" : "")
    }
}
