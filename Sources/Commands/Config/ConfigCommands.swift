// ConfigCommands.swift: `martlet config set`, `unset` and `list`.
// Belongs here: operands, warnings and output. Never here: the steps of a change (ConfigClient.swift), values
// (ClusterSetting+Values.swift).

internal import Backup
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings

enum ConfigCommands {
    private static let names = ClusterSetting.allCases.map(\.rawValue).joined(separator: ", ")
    private static let connecting =
        "Flags default to etcdctl's environment variables, or to the member on this machine."

    static let all = [
        Command(
            words: ["config", "set"],
            spec: CommandSpec(
                usage: "config set NAME=VALUE...",
                purpose: "change a setting on all members, such as the bucket for backups",
                summary: """
                    Changes cluster settings without a restart. They override the members' flags of the same name.
                    A bucket is set only if every member can write to it. A change that discards history or backups,
                    or stops writes, asks first. "martlet config list" shows the names. For example:
                      martlet config set auto-compaction-retention=6h
                      martlet config set backup-s3=s3://BUCKET/PREFIX backup-continuous=true --send-credentials
                    \(connecting)
                    """,
                fileCount: 1, takesMoreFiles: true,
                flags: [ConfigClient.credentialsFlag, CommandFlag.yes] + EndpointFlags.all),
            run: set),
        Command(
            words: ["config", "unset"],
            spec: CommandSpec(
                usage: "config unset NAME...", purpose: "return a setting to the members' flags",
                summary:
                    "Removes cluster settings, so that each member follows its flags again.\n\(connecting)",
                fileCount: 1, takesMoreFiles: true,
                flags: [CommandFlag.yes] + EndpointFlags.all),
            run: unset),
        Command(
            words: ["config", "list"],
            spec: CommandSpec(
                usage: "config list", purpose: "show the settings, and where each comes from",
                summary:
                    "Shows each setting's value, its origin, and any flag that it overrides.\n\(connecting)",
                fileCount: 0, flags: [OutputFormat.flag] + EndpointFlags.all),
            run: list),
    ]

    private static func setting(_ name: String) throws(CommandError) -> ClusterSetting {
        guard let setting = ClusterSetting(named: name) else {
            throw .usage(
                "\"\(RowText.line(name))\" is not a cluster setting: expected one of \(names)")
        }
        return setting
    }

    // MARK: set and unset

    private static func set(_ flags: CommandFlags) throws(CommandError) {
        var words = flags.files
        if words.count == 2, !words.contains(where: { $0.contains("=") }) {
            words = ["\(words[0])=\(words[1])"]
        }
        var changes: [ClusterSetting: SettingValue?] = [:]
        for word in words {
            let (name, text) = word.splitOnce(at: "=")
            let setting = try setting(name)
            do throws(ValueError) {
                changes[setting] = try setting.parse(text ?? "")
            } catch {
                throw .usage(
                    RowText.line(
                        "\(setting.rawValue): \"\(text ?? "")\" is not valid: expected \(error.expected)"
                    ))
            }
        }
        guard changes[.source] != nil, try flags.boolean(ConfigClient.credentialsFlag.name) else {
            let credentials = try ConfigClient.credentials(for: changes[.bucket]??.text, flags)
            return try apply(changes, credentials, by: ConfigClient(flags), flags)
        }
        guard words.count == 1, !flags.isGiven("endpoints"), let member = LocalMember.find() else {
            throw .usage(
                "with --send-credentials, set standby-of alone, as root on a member, and without --endpoints"
            )
        }
        let local = EndpointFlags(local: member)
        var source = try NewSource(at: words[0].splitOnce(at: "=").1 ?? "", flags)
        guard
            source.settings.certFile.isEmpty || source.settings.certFile != local.asSource.certFile
        else {
            throw .usage(
                "the certificate is this cluster's own: unset the variables of \"martlet env\"")
        }
        guard source.secret != nil else {
            throw .usage(
                "--send-credentials needs the source's --cacert, --cert and --key, or its --user")
        }
        let client = ConfigClient(local)
        // The etcd of a later rollback does not run yet.
        if try client.survey().standby?.report.record.phase.isReadOnly == true {
            try source.probe()
        }
        try apply([.source: source.config.value], source: source, by: client, flags)
    }

    private static func unset(_ flags: CommandFlags) throws(CommandError) {
        var changes: [ClusterSetting: SettingValue?] = [:]
        for name in flags.files { changes[try setting(name)] = .some(nil) }
        try apply(changes, by: ConfigClient(flags), flags)
    }

    /// - Parameter changes: a nil value removes the setting.
    private static func apply(
        _ changes: [ClusterSetting: SettingValue?], _ credentials: BucketCredentials? = nil,
        source: NewSource? = nil, by client: ConfigClient, _ flags: CommandFlags
    ) throws(CommandError) {
        let present = try client.read()
        let record = present.record
        if changes[.auditLog] ?? nil != nil,
            present.clusterVersion < ClusterVersion.listsKeys.rawValue
        {
            throw .refused(ConfigRecord.auditLogUnsupported)
        }
        let survey = try client.survey()
        if let source = changes[.source] ?? nil, source.text != ClusterSetting.off {
            try ConfigClient.requireSourceSetting(in: survey)
        }
        let older = survey.members.filter { $0.report != nil && $0.report?.config == nil }.map(
            \.name)
        guard older.isEmpty || changes.values.allSatisfy({ $0 == nil }) else {
            throw .refused(
                RowText.line(
                    "\(older.joined(separator: ", ")) would ignore the settings: upgrade all members first"
                ))
        }
        let ordered = ClusterSetting.allCases.compactMap { setting in
            changes[setting].map { (setting, $0) }
        }
        var consequences = ordered.compactMap { consequence(of: $0, becoming: $1, record, survey) }
        if !record.inherited.values.isEmpty,
            ordered.contains(where: { $0.isOfBackups && $1 != nil })
        {
            let paused = record.inherited.values.map { "\($0.name)=\($0.text)" }.joined(
                separator: " ")
            consequences.append(
                "This discards the paused backup settings: \(paused). To keep them, run \"martlet backup resume\" "
                    + "first, with --send-credentials for another access key.")
        }
        if let place = changes[.bucket]??.text, place != record.backup.values[.bucket]?.text {
            consequences += try owners(
                of: place, isReadable: credentials != nil, besides: record, flags)
        }
        try ConfigClient.confirm(consequences, flags)
        let secrets = [credentials?.text, source?.secret].compactMap { $0 }
        try client.change(secrets: .with { $0.credentials = secrets }) { change, record in
            for (setting, value) in ordered {
                if setting == .source {
                    change.source = source?.config ?? record.source.naming(value?.text ?? "")
                } else if setting.isOfBackups {
                    change.backup.values[setting] = value
                } else {
                    change.values[setting] = value
                }
            }
            if let credentials {
                change.backup.credentials = BucketCredentials.id(of: credentials.text)
            }
            if change.backup.values[.bucket] == nil { change.backup.credentials = "" }
        }
        for (setting, value) in ordered {
            Console.printLine(
                RowText.line(
                    "\(setting.rawValue) \(value.map { "is \($0.text)" } ?? "follows the flags")"))
        }
        advise(after: changes, record, survey)
    }

    private static func advise(
        after changes: [ClusterSetting: SettingValue?], _ record: ConfigRecord, _ survey: Survey
    ) {
        if changes[.bucket] ?? nil != nil,
            survey.reporting.contains(where: { $0.report.config?.key == "" })
        {
            Console.warn("martlet: the backups are not encrypted: see Encryption.md")
        }
        let bucket = changes[.bucket] ?? record.backup.values[.bucket]
        if (changes[.continuous] ?? nil)?.text == "true", bucket == nil {
            Console.warn(
                "martlet: without backup-s3, the members need a shared backup directory or a bucket in their "
                    + "flags, or each new leader leaves a gap: see Backup.md")
        }
        if let place =
            (changes[.bucket] ?? changes[.keep].map { _ in record.backup.values[.bucket] }) ?? nil,
            survey.reporting.contains(where: { $0.report.backupIntervalSeconds > 0 })
        {
            Console.warn(
                RowText.line(
                    "martlet: each scheduled backup is uploaded too, and Martlet never deletes those. Add a lifecycle "
                        + "rule that expires only \(place.text)martlet-*: see S3.md"))
        }
    }

    /// The warnings about a new bucket that is in use; the members report one that cannot be read.
    private static func owners(
        of place: String, isReadable: Bool, besides record: ConfigRecord, _ flags: CommandFlags
    )
        throws(CommandError) -> [String]
    {
        guard !record.originalPlaces.contains(place) else {
            return [
                "This cluster is a copy, and \(place) has the backups of the original. Restores from there may then "
                    + "need --timeline, or return this copy."
            ]
        }
        guard isReadable else { return [] }
        let source = try BackupSource(flags, allowsPlain: true)
        guard case .success(let contents) = Result(catching: { try source.contents(of: place) })
        else { return [] }
        return otherClusters(in: contents, at: place, besides: record)
    }

    /// A warning if a bucket has another cluster's backups.
    static func otherClusters(
        in contents: BackupSource.Contents, at place: String, besides record: ConfigRecord
    ) -> [String] {
        let timelines =
            contents.chains.map(\.name.timeline)
            + contents.scheduled.map(\.timeline).filter { $0 != 0 }
        let own = record.ancestors + [record.timeline.idText]
        guard let other = timelines.map(\.idText).first(where: { !own.contains($0) }) else {
            return []
        }
        return [
            "\(place) has the backups of another cluster, with the timeline \(other). Restores from there will need "
                + "--timeline. To bring that cluster back, use \"martlet cluster restore\" instead."
        ]
    }

    /// What would be lost or stopped if a setting got this value, or else followed the flags again.
    private static func consequence(
        of setting: ClusterSetting, becoming value: SettingValue?, _ record: ConfigRecord,
        _ survey: Survey
    ) -> String? {
        let stored = record.allValues[setting]
        guard value != stored else { return nil }
        func number(_ text: String) -> Int64? {
            if case .success(let value) = Result(catching: { try setting.parse(text) }) {
                value.number
            } else {
                nil
            }
        }
        let used = survey.reporting.map(\.report.bytesInUse).max() ?? 0
        let texts = survey.reporting.compactMap { _, report -> String? in
            guard let now = report.config?[setting] else { return nil }
            let next = value?.text ?? now.flagText
            // A number of revisions cannot be compared with a time, so it counts as the loss that it may be.
            let before = number(now.text) ?? .max
            let after = number(next) ?? 1
            switch setting {
            case .historyRetention where after > 0 && (before == 0 || after < before):
                return "History beyond \(next) will be compacted; the retention is \(now.text) now."
            case .quota where after > 0 && after <= used:
                return
                    "Puts will be refused, because the store uses \(Units.size(used)), more than \(next)."
            case .archiveRetention where after < before && report.has(.archives):
                return "The archive will lose what is older than \(next); it keeps \(now.text) now."
            case .keep where after < before && report.backupIntervalSeconds > 0:
                return
                    "All but the newest \(next) scheduled backups will be deleted from the backup directory."
            case .interval where after < before && report.backupIntervalSeconds > 0:
                return
                    "The scheduled backups will reach less far back, unless you raise backup-keep."
            case .continuous where after < before:
                return "Changes will no longer be archived. The archive's files stay."
            case .bucket where now.text != "none":
                return
                    "Backups will no longer go to the present bucket. Its files stay, and undo needs --from for them."
            case .source where now.text != ClusterSetting.off && next != now.text:
                let standby = report.standby?.record ?? .empty
                guard standby.phase.isReadOnly || standby.rollback.isActive else { return nil }
                return "The cluster will stop using \(now.text). "
                    + (next == ClusterSetting.off
                        ? "It" : "Unless the new value leads to the same source, it")
                    + (standby.relays
                        ? " then serves neither writes nor linearizable reads."
                        : " then stops following, or ends its rollback.")
            default: return nil
            }
        }
        return texts.first
    }

    // MARK: list

    private static func list(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let client = try ConfigClient(flags)
        let response = try client.read()
        let survey = try client.survey()
        let record = response.record
        var rows = [["NAME", "VALUE", "ORIGIN", "NOTE"]]
        var objects = [JSON]()
        for setting in ClusterSetting.allCases {
            let members = flagValues(of: setting, survey, bucket: response.flagBucket)
            let given = members.filter(\.isGiven)
            let distinct = Set(members.map(\.text))
            let stored = record.allValues[setting]?.text
            let value = stored ?? (distinct.count == 1 ? distinct.first : nil)
            let origin = stored != nil ? "cluster" : given.isEmpty ? "default" : "flag"
            let inactive =
                setting == .source && record.source.isPaused
                ? record.source.text : record.inherited.values[setting]?.text
            let shown = stored != nil ? given : value == nil ? members : []
            let groups = Set(shown.map(\.text)).sorted().map { text in
                "\(text) on \(shown.filter { $0.text == text }.map(\.member).joined(separator: ", "))"
            }.joined(separator: "; ")
            let notes = [
                groups.isEmpty
                    ? nil : stored == nil ? groups : "overrides --\(setting.flag): \(groups)",
                inactive.map { "inactive since a restore: \($0)" },
            ]
            rows.append([
                setting.rawValue, value ?? "differs", origin,
                notes.compactMap { $0 }.joined(separator: "; "),
            ])
            objects.append(
                JSON([
                    ("name", JSON(setting.rawValue)), ("value", JSON(value)),
                    ("origin", JSON(origin)),
                    (
                        "flags",
                        JSON(
                            given.map {
                                JSON([("member", JSON($0.member)), ("value", JSON($0.text))])
                            })
                    ),
                    ("inactive_value", JSON(inactive)),
                ]))
        }
        let key =
            record.backup.hasKey
            ? record.backup.key : record.requiresKey ? record.inherited.key : ""
        let hasCredentials = !record.backup.credentials.isEmpty
        guard !format.isJSON else {
            return try format.finish([
                ("settings", JSON(objects)), ("recovery_key", JSON(key.isEmpty ? nil : key)),
                ("stored_credentials", JSON(hasCredentials)),
            ])
        }
        var lines = TextTable.lines(rows).map { String($0.trimmed) }
        lines += ["", RowText.line(encryption(for: key, survey))]
        if hasCredentials { lines.append("The members use stored credentials for the bucket.") }
        for member in survey.members where member.report?.config == nil {
            lines.append(
                RowText.line(
                    "The flags of \(member.name) are not known: it does not respond, or runs an older release."
                ))
        }
        Console.printLine(lines.joined(separator: "\n"))
    }

    /// - Parameter key: the cluster's recovery key; empty if it has none.
    private static func encryption(for key: String, _ survey: Survey) -> String {
        guard key.isEmpty else { return "Backups are encrypted for \(key)." }
        let names = survey.reporting.filter { $0.report.config?.key.isEmpty == false }.map(\.name)
        return names.isEmpty
            ? "Backups are not encrypted."
            : "Only the backups of \(names.joined(separator: ", ")) are encrypted so far."
    }

    /// - Parameter bucket: the responding member's, which stands for the digest if all members have the same.
    private static func flagValues(of setting: ClusterSetting, _ survey: Survey, bucket: String)
        -> [(member: String, text: String, isGiven: Bool)]
    {
        let all = survey.reporting.compactMap { name, report in
            report.config?[setting].map { (name, $0) }
        }
        let isKnown = setting == .bucket && !bucket.isEmpty && Set(all.map(\.1.flagText)).count == 1
        return all.map { ($0, isKnown ? bucket : $1.flagText, $1.isFlagGiven) }
    }
}
