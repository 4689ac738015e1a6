// ClusterSetting+Values.swift: the values of the cluster settings, and how they override flags.
// Belongs here: parsing, printing and applying them. Never here: storing them (ConfigRecord.swift).

package import Etcd
internal import Member

extension ClusterSetting {
    /// Accepts the name of the setting, of its flag, and of its variable.
    package init?(named text: String) {
        let name = text.drop { $0 == "-" }.lowercased().replacing("_", with: "-")
        self.init(rawValue: String(name.trimmingPrefix("etcd-").trimmingPrefix("martlet-")))
    }

    /// Parses a value, and gives it the spelling in which it is shown.
    package func parse(_ text: String) throws(ValueError) -> SettingValue {
        var configuration = Configuration()
        try apply(text, to: &configuration)
        let value = value(in: configuration)
        guard self != .bucket || configuration.backup.bucket != nil else {
            throw ValueError(expected: "s3://BUCKET/PREFIX; a directory comes only from a flag")
        }
        return value
    }

    fileprivate func apply(_ text: String, to configuration: inout Configuration)
        throws(ValueError)
    {
        switch self {
        case .historyRetention: configuration.autoCompaction = try Self.retention(text)
        case .quota:
            // As in the flag, a negative number turns the quota off, and 0 is the default.
            let size = text == Self.off ? -1 : Int64(text) ?? ByteSize.parse(text)
            guard let size else { throw ValueError(expected: "a size such as 4GiB, or off") }
            try FlagTable.flag(named: flag)?.value.apply("\(size)", &configuration)
        case .source:
            // The flag's default scheme depends on other flags.
            let words = MemberSeeds.words(of: text)
            guard text == Self.off || !words.isEmpty && words.allSatisfy({ $0.contains("://") })
            else {
                throw ValueError(
                    expected: "the source's client URLs, such as https://10.0.0.1:2379, or off")
            }
            try FlagTable.flag(named: flag)?.value.apply(
                text == Self.off ? "" : text, &configuration)
        case .auditLog:
            // A setting names no file, or the cluster's clients could make its members write anywhere.
            guard ["on", "true", Self.off, "false"].contains(text) else {
                throw ValueError(
                    expected: "on or off; a destination comes only from --martlet-audit-log")
            }
            configuration.auditLogOutput =
                ["on", "true"].contains(text)
                ? configuration.auditLogOutput ?? .file(path: configuration.defaultAuditFile) : nil
        default: try FlagTable.flag(named: flag)?.value.apply(text, &configuration)
        }
    }

    private static func retention(_ text: String) throws(ValueError) -> AutoCompaction {
        guard text != off else { return .off }
        // A bare number of hours would be a number of revisions for a member with --auto-compaction-mode=revision.
        guard let period = GoDuration.parse(text, allowsDays: true),
            period == .zero || period >= .seconds(1)
        else { throw ValueError(expected: "a duration with its unit, such as 30m or 7d, or off") }
        return period == .zero ? .off : .periodic(period)
    }

    /// The value that a configuration has.
    package func value(in configuration: Configuration) -> SettingValue {
        let backup = configuration.backup
        let (text, number): (String, Int64)
        switch self {
        case .historyRetention:
            (text, number) =
                switch configuration.autoCompaction {
                case .off: (Self.off, 0)
                case .periodic(let period): Self.shown(period)
                case .revisions(let count): ("\(count) revisions", -1)
                }
        case .quota:
            let bytes = configuration.quotaBackendBytes ?? 0
            let units: [(Int64, String)] = [
                (1 << 30, "GiB"), (1 << 20, "MiB"), (1_000_000_000, "GB"), (1_000_000, "MB"),
            ]
            text = bytes == 0 ? Self.off : Self.exact(bytes, units, or: "")
            number = bytes
        case .bucket:
            text = backup.bucket?.description ?? ""
            number = 0
        case .continuous:
            text = "\(backup.isContinuous)"
            number = backup.isContinuous ? 1 : 0
        case .rpo: (text, number) = Self.shown(backup.rpo)
        case .archiveRetention: (text, number) = Self.shown(backup.retention)
        case .interval: (text, number) = Self.shown(backup.interval)
        case .source:
            text = configuration.standby.isOn ? configuration.standby.source : Self.off
            number = 0
        case .keep:
            text = "\(backup.keep)"
            number = Int64(backup.keep)
        case .auditLog:
            (text, number) = configuration.auditLogOutput == nil ? (Self.off, 0) : ("on", 1)
        }
        return .with {
            $0.name = rawValue
            $0.text = text
            $0.number = number
        }
    }

    fileprivate static func shown(_ period: Duration) -> (text: String, milliseconds: Int64) {
        let units: [(Int64, String)] = [
            (86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s"),
        ]
        return (exact(period.milliseconds, units, or: "ms"), period.milliseconds)
    }

    /// An amount in the first unit that divides it.
    private static func exact(_ amount: Int64, _ units: [(Int64, String)], or smallest: String)
        -> String
    {
        let (size, name) = units.first { amount.isMultiple(of: $0.0) } ?? (1, smallest)
        return "\(amount / size)\(name)"
    }
}

extension Configuration {
    /// The audit log of a member without --martlet-audit-log; like `secretsDirectory`, it stays through a restore.
    package var defaultAuditFile: String {
        caDirectory.isEmpty
            ? "\(dataDirectory)/.audit/audit.log"
            : "\(DataDirectory.parent(of: caDirectory))/audit.log"
    }

    /// The cluster settings whose value is not the default.
    package var givenSettings: [ClusterSetting] {
        let defaults = overridden(
            by: ClusterSetting.allCases.map { setting in
                .with {
                    $0.name = setting.rawValue
                    $0.text =
                        setting == .source || setting == .auditLog
                        ? ClusterSetting.off
                        : FlagTable.flag(named: setting.flag)?.defaultText ?? ""
                }
            })
        return ClusterSetting.allCases.filter { $0.value(in: self) != $0.value(in: defaults) }
    }

    /// This configuration with cluster settings in place of their flags.
    ///
    /// A setting or a value that only a later release knows is ignored.
    package func overridden(by values: [SettingValue]) -> Configuration {
        values.reduce(self) { before, value in
            var after = before
            do throws(ValueError) {
                try ClusterSetting(rawValue: value.name)?.apply(value.text, to: &after)
                return after
            } catch {
                return before
            }
        }
    }

    /// The flags that should be equal on all members, besides the cluster settings and failure detection.
    package var sharedFlags: [(name: String, text: String)] {
        [
            ("max-request-bytes", "\(maxRequestBytes)"), ("max-txn-ops", "\(maxTxnOps)"),
            ("max-learners", "\(maxLearners)"), ("enable-v2", "\(enableV2)"),
            ("strict-reconfig-check", "\(strictReconfigCheck)"),
            ("auth-token-ttl", "\(authTokenTTLSeconds)"),
            ("martlet-cleanup-interval", ClusterSetting.shown(cleanupInterval).text),
            (
                "martlet-voter-replacement-timeout",
                ClusterSetting.shown(.milliseconds(voterReplacementMilliseconds)).text
            ),
        ]
    }
}
