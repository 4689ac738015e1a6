// EncryptionCommands.swift: `martlet backup encrypt`, `keygen` and `resume`.
// Belongs here: their flags and messages. Never here: the steps of a change (ConfigClient.swift).

internal import Backup
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Host
internal import Offline

enum EncryptionCommands {
    static let all = [
        Command(
            words: ["backup", "encrypt"],
            spec: CommandSpec(
                usage: "backup encrypt", purpose: "encrypt the backups, and print the recovery key",
                summary: """
                    Turns on encryption of scheduled backups and of the archive, and prints the recovery key. It needs
                    a managed CA or --martlet-administrator, and every member must be up. Other clusters use
                    --martlet-backup-key-file.
                    """,
                fileCount: 0,
                flags: [
                    CommandFlag(
                        "rotate", default: "false",
                        help: "Replace the recovery key. The new one also opens older backups."),
                    CommandFlag(
                        "off", default: "false", help: "Write plain backups again, in any cluster."),
                    CommandFlag.yes,
                ] + EndpointFlags.all),
            run: encrypt),
        Command(
            words: ["backup", "keygen"],
            spec: CommandSpec(
                usage: "backup keygen", purpose: "print a new key for --martlet-backup-key-file",
                summary: "Prints a new recovery key, as age-keygen does. It changes nothing.",
                fileCount: 0,
                flags: [])
        ) { (_) throws(CommandError) in Console.write(Array([try RecoveryKey()].text.utf8)) },
        Command(
            words: ["backup", "resume"],
            spec: CommandSpec(
                usage: "backup resume",
                purpose: "continue the backups of the cluster that this one replaces",
                summary: """
                    Declares a restored or recovered cluster the replacement of the original, and activates the backup
                    settings that it has inherited. The original then stops its backups, so never run this on a test
                    restore.
                    """,
                fileCount: 0,
                flags: [ConfigClient.credentialsFlag, CommandFlag.yes] + EndpointFlags.all),
            run: resume),
    ]

    private static func encrypt(_ flags: CommandFlags) throws(CommandError) {
        let rotates = try flags.boolean("rotate")
        let isOff = try flags.boolean("off")
        guard !rotates || !isOff else { throw .usage("give either --rotate or --off") }
        let client = try ConfigClient(flags)
        let record = try client.read().record
        guard !isOff else {
            let text =
                "Backups will be written in plain. The encrypted ones stay, and need the recovery key."
            try ConfigClient.confirm(record.requiresKey ? [text] : [], flags)
            try client.change { change, _ in change.backup.key = BackupConfig.noKey }
            return Console.printLine("Backups are not encrypted.")
        }
        guard rotates || !record.requiresKey else {
            let key = record.backup.hasKey ? record.backup.key : record.inherited.key
            throw .refused("backups are encrypted already, for \(key). --rotate replaces the key")
        }
        let key = try RecoveryKey()
        let hadBucket = try client.survey().newest?.config?[.bucket]?.text != "none"
        // The key is printed before the commit, so that no backup can depend on a key that nobody has seen.
        try client.change(secrets: .with { $0.keys = key.text }) { () throws(CommandError) in
            Console.warn(
                "This is the recovery key. Keep it away from the hosts and from the bucket:\n")
            guard Console.write(Array("\(key.text)\n".utf8)), Console.persistOutput() else {
                throw .refused(
                    "nothing was changed, because standard output fails or is discarded, so the key would be lost"
                )
            }
        } _: { change, _ in
            change.backup.key = key.recipient
        }
        Console.warn("\nBackups are encrypted from now on, for \(key.recipient).")
        guard try client.awaitRecoveryRecord(for: key.recipient) else {
            throw .refused(
                "the key is in use, but it restores nothing until the leader has written the recovery record. Keep any "
                    + "former key too, until \"martlet status\" reports no problem with the backups"
            )
        }
        if record.backup.hasKey {
            Console.warn(
                "This key also opens the older backups in the leader's bucket and backup directory. Keep the former "
                    + "key for backups in other places; it opens no new ones."
            )
        } else if hadBucket {
            Console.warn(
                "Earlier backups stay in plain until you delete them: see \"martlet backup list\".")
        }
    }

    private static func resume(_ flags: CommandFlags) throws(CommandError) {
        let client = try ConfigClient(flags)
        let record = try client.read().record
        let inherited = record.inherited
        guard !inherited.values.isEmpty else {
            throw .refused(
                "the cluster has no inactive backup settings: see \"martlet config list\"")
        }
        let place = inherited.values[.bucket]?.text
        let credentials = try ConfigClient.credentials(for: place, flags)
        let source = try BackupSource(flags, allowsPlain: true)
        var listing: BackupSource.Contents?
        do throws(CommandError) {
            if let place { listing = try source.contents(of: place) }
        } catch {
            // Only the members need to have access to the bucket.
            Console.warn("martlet: cannot check whether the original still writes: \(error)")
        }
        // Scheduled backups are too rare to wait for the next one.
        let last = listing?.scheduled.filter { $0.timeline != record.timeline }.map(\.second).max()
        let lines = [
            "This cluster will replace the one that it was restored from, which must be gone.",
            "If that one comes back, it will stop its backups.",
            place.map { "It will write to \($0)." },
            last.map {
                "The original's last scheduled backup there is of \(Units.time(seconds: $0))."
            },
        ]
        var consequences = lines.compactMap { $0 }
        if let place, let listing, record.ancestors.isEmpty {
            consequences += ConfigCommands.otherClusters(in: listing, at: place, besides: record)
        }
        try ConfigClient.confirm(consequences, flags)
        if let place, let listing {
            try source.checkNobodyWrites(
                after: listing, to: place, by: inherited, besides: record.timeline)
        }
        try resume(by: client, with: credentials)
    }

    /// - Parameter credentials: nil keeps those that the cluster has inherited.
    static func resume(by client: ConfigClient, with credentials: BucketCredentials? = nil)
        throws(CommandError)
    {
        var values: [SettingValue] = []
        do throws(CommandError) {
            try client.change(
                secrets: .with { $0.credentials = [credentials?.text].compactMap { $0 } }
            ) {
                change, record in
                values = record.copy.values
                guard !record.inherited.values.isEmpty else { return }
                values = record.inherited.values
                change.backup.values = values
                change.backup.credentials =
                    credentials.map { BucketCredentials.id(of: $0.text) }
                    ?? record.inherited.credentials
                change.resumes = true
            }
        } catch .refused(let reason) where credentials == nil && values[.bucket] != nil {
            throw .refused(
                "\(reason)\nTo give the members another access key, run \"martlet backup resume "
                    + "--send-credentials\" with its AWS_* variables")
        }
        let text = values.map { "\($0.name)=\($0.text)" }.joined(separator: " ")
        Console.printLine(RowText.line("Backups continue with \(text)"))
    }
}
