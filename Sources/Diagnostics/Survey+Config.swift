// Survey+Config.swift: findings about the cluster settings, encryption, and the backups of a restored cluster.
// Belongs here: these rules and their messages. Never here: the archive's progress (Survey+Archive.swift).

internal import Etcd

extension Survey {
    var configFindings: [Finding] {
        [replaced, blockedBackups, inheritedBackups, ignoredBackupFlags, ignoredSettings].compactMap
        { $0 }
    }

    /// The reports of the members that follow the newest record; the others are about to.
    private var configs: [(name: String, config: ConfigReport)] {
        let all = reporting.compactMap { name, report in report.config.map { (name, $0) } }
        return all.filter { $0.1.generation == all.map(\.1.generation).max() }
    }

    /// Each member's value of every setting or flag that should be equal, but is not.
    var differingValues: [String] {
        let shared = configs.flatMap { name, config in
            config.settings.filter(\.isShared).map { (member: name, setting: $0) }
        }
        return Set(shared.map(\.setting.name)).sorted().flatMap { name -> [String] in
            let values = shared.filter { $0.setting.name == name }
            guard Set(values.map(\.setting.text)).count > 1 else { return [] }
            return values.map { "\(name) of \($0.member): \($0.setting.text)" }
        }
    }

    /// The timeline of a cluster that has replaced this one, which then makes no backups.
    var successor: UInt64? { reporting.compactMap(\.report.config?.successor).first { $0 != 0 } }

    private var replaced: Finding? {
        guard let successor else { return nil }
        return Finding(
            .replaced, impact: .critical,
            summary: "This cluster was declared lost, and a restored one has replaced it.",
            evidence: [
                "Its backups have the successor's timeline \(successor.idText). Writes here do not reach it.",
                "No restore prefers this cluster, and it makes backups only after \"martlet backup now\".",
            ],
            fix:
                "Stop one of the two clusters: see \"The lost cluster has come back\" in Troubleshooting.md."
        )
    }

    private var blockedBackups: Finding? {
        let failures = configs.filter { !$0.config.failure.isEmpty }
        guard !failures.isEmpty else { return nil }
        return Finding(
            .noBackups, impact: .risk,
            summary: "A member cannot write backups as they are configured.",
            evidence: failures.map { "\($0.name): \($0.config.failure)." },
            fix: "See \"A member cannot write backups\" in Troubleshooting.md.")
    }

    private var inheritedBackups: Finding? {
        guard let config = leader?.report?.config ?? newest?.config,
            config.hasInheritedSettings || config.lacksInheritedArchive && !isArchiving
        else { return nil }
        let off = "If it needs none, as after a test restore, run \"martlet backup off\"."
        return Finding(
            .archive, impact: .risk,
            summary:
                "This cluster was restored or bootstrapped again, and its backups have not been resumed.",
            evidence: [
                config.hasInheritedSettings
                    ? "It has the original's backup settings, which are inactive."
                    : "The original had a continuous backup, and this cluster has written none."
            ],
            fix: config.hasInheritedSettings
                ? "If it replaces the original, run \"martlet backup resume\". \(off)"
                : "Set the continuous backup up again: see Backup.md. \(off)")
    }

    private var ignoredBackupFlags: Finding? {
        let names = configs.filter(\.config.ignoresBackupFlags).map(\.name)
        guard !names.isEmpty else { return nil }
        return Finding(
            .archive, impact: .risk,
            summary:
                "This cluster is a copy, and writes nothing to the place of the original's backups.",
            evidence: names.map { "The backup flags of \($0) name that place." },
            fix: "Remove those flags, or name another bucket or directory in them.")
    }

    /// A member with the flags is about to register its archive; if it cannot, the lag is reported.
    private var isArchiving: Bool { reporting.contains { $0.report.has(.archives) } }

    private var ignoredSettings: Finding? {
        let encrypts = configs.contains { !$0.config.key.isEmpty }
        let older = reporting.filter { $0.report.config == nil }
        guard !older.isEmpty, encrypts || configs.contains(where: \.config.hasClusterSettings)
        else { return nil }
        return Finding(
            .mixedSettings, impact: .risk,
            summary: encrypts
                ? "A member cannot encrypt backups, and writes plain ones when it leads."
                : "A member ignores the cluster settings, and follows its flags.",
            evidence: older.map { "\($0.name) runs \($0.report.release)." },
            fix: encrypts
                ? "Upgrade it, and give it the key."
                : "Upgrade it, or give it flags with the values of \"martlet config list\".")
    }
}
