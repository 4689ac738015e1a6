// ConfigRecord.swift: the replicated record of the cluster settings.
// Belongs here: fields and their numbers. Never here: the rules for changing it (ConfigRecord+Rules.swift), parsing
// values (ClusterSetting+Values.swift).
// Invariant: nothing in the record is secret. It names keys and credentials, which members keep in files.

/// A setting that `martlet config` manages; the raw value is its flag's name, without "martlet-".
package enum ClusterSetting: String, CaseIterable, Sendable {
    case historyRetention = "auto-compaction-retention"
    case quota = "quota-backend-bytes"
    case bucket = "backup-s3"
    case continuous = "backup-continuous"
    case rpo = "backup-rpo"
    case archiveRetention = "backup-retention"
    case interval = "backup-interval"
    case keep = "backup-keep"
    case source = "standby-of"
    case auditLog = "audit-log"

    /// The value that turns a setting off, whatever its flag says.
    package static let off = "off"

    package var isOfBackups: Bool { rawValue.hasPrefix("backup-") }

    package var flag: String {
        self == .historyRetention || self == .quota ? rawValue : "martlet-\(rawValue)"
    }
}

package struct SettingValue: FieldMessage, Hashable {
    package var name = ""
    package var text = ""
    /// Milliseconds, bytes or a count; 0 for "off" and "false".
    package var number: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &text)
        try fields.field(3, &number)
    }
}

extension [SettingValue] {
    package subscript(setting: ClusterSetting) -> SettingValue? {
        get { first { $0.name == setting.rawValue } }
        set {
            let others = filter { $0.name != setting.rawValue }
            self = (others + [newValue].compactMap { $0 }).sorted { $0.name < $1.name }
        }
    }
}

/// The settings that decide where and how backups are written.
package struct BackupConfig: FieldMessage, Hashable {
    /// The value of `key` after encryption was turned off.
    package static let noKey = "off"

    package var values: [SettingValue] = []
    /// The ID of the bucket's credentials; empty if each member uses its own AWS settings.
    package var credentials = ""
    /// The public half of the recovery key, as an age recipient; empty if the cluster has not recorded one.
    package var key = ""

    package static var empty: Self { Self() }

    package var hasKey: Bool { !key.isEmpty && key != Self.noKey }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &values)
        try fields.field(2, &credentials)
        try fields.field(3, &key)
    }
}

/// The backup settings of a `ConfigRecord`, as a host or a recovery record keeps them for after a restore.
///
/// Release 0.11.0 stored a `BackupConfig`, which reads as a copy with timeline 0.
package struct SettingsCopy: FieldMessage, Hashable {
    package var values: [SettingValue] = []
    package var credentials = ""
    package var key = ""
    package var timeline: UInt64 = 0
    package var generation: UInt64 = 0

    package static var empty: Self { Self() }

    package var hasKey: Bool { !key.isEmpty && key != BackupConfig.noKey }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &values)
        try fields.field(2, &credentials)
        try fields.field(3, &key)
        try fields.field(4, &timeline)
        try fields.field(5, &generation)
    }
}

/// The source that a standby follows, or to which a rollback returns.
package struct SourceConfig: FieldMessage, Hashable {
    /// The URLs, or "off"; empty if the flags decide.
    package var text = ""
    /// The ID of the source's credentials; empty if each member uses its own.
    package var credentials = ""
    /// Whether the cluster was restored or cloned since the setting was made, and so has no source.
    package var isPaused = false

    package static var empty: Self { Self() }

    /// The setting as it applies; nil if the flags decide.
    package var value: SettingValue? {
        guard !text.isEmpty else { return nil }
        return .with {
            $0.name = ClusterSetting.source.rawValue
            $0.text = isPaused ? ClusterSetting.off : text
        }
    }

    /// Nil if the flags decide.
    package var isOn: Bool? { value.map { $0.text != ClusterSetting.off } }

    /// The setting with other URLs and the same credentials; an empty text removes both.
    package func naming(_ text: String) -> SourceConfig {
        .with {
            $0.text = text
            $0.credentials = text.isEmpty ? "" : credentials
        }
    }

    package mutating func pause() { if isOn == true { isPaused = true } }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &text)
        try fields.field(2, &credentials)
        try fields.field(3, &isPaused)
    }
}

/// A change of the settings; some wait until every member has found that it can follow them.
package struct ConfigChange: FieldMessage, Hashable {
    package struct Response: FieldMessage, Hashable {
        package var member: UInt64 = 0
        /// Empty if the member accepts.
        package var refusal = ""

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &member)
            try fields.field(2, &refusal)
        }
    }

    /// A random number; 0 for no change.
    package var id: UInt64 = 0
    /// The generation of the record from which the change was derived.
    package var generation: UInt64 = 0
    package var values: [SettingValue] = []
    package var backup = BackupConfig.empty
    /// Whether the change declares this cluster the replacement of the one that it was restored from.
    package var resumes = false
    /// Whether a leader has proposed it to record a key; it then needs no command to commit it.
    package var isAutomatic = false
    package var responses: [Response] = []
    /// Nil leaves the source as it is.
    package var source: SourceConfig?

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &generation)
        try fields.field(3, &values)
        try fields.field(4, &backup)
        try fields.field(5, &resumes)
        try fields.field(6, &isAutomatic)
        try fields.field(7, &responses)
        try fields.field(8, &source)
    }
}

package struct ConfigRecord: FieldMessage, Hashable {
    /// The timeline for which `backup` is in force.
    package var timeline: UInt64 = 0
    /// Counts the committed changes.
    package var generation: UInt64 = 0
    /// The settings that any copy of the cluster may follow.
    package var values: [SettingValue] = []
    package var backup = BackupConfig.empty
    /// The backup settings of the cluster that this one was restored from; only their key has an effect.
    package var inherited = BackupConfig.empty
    /// The timelines, in hexadecimal, through which `inherited` has come.
    package var ancestors: [String] = []
    /// The timelines whose clusters were declared gone.
    package var replaces: [String] = []
    package var proposal = ConfigChange.empty
    /// The ID of the last committed change, by which a repeated request is recognized.
    package var lastChange: UInt64 = 0
    /// In a rehearsal, the buckets and directories of the original, which no member's flags may make it write to.
    package var originalPlaces: [String] = []
    package var source = SourceConfig.empty

    package static var empty: Self { Self() }

    /// The settings that are in force.
    package var allValues: [SettingValue] {
        values + backup.values + [source.value].compactMap { $0 }
    }

    /// Whether no member may write plain backups.
    package var requiresKey: Bool { backup.hasKey || backup.key.isEmpty && inherited.hasKey }

    /// The backup settings, whether they are in force or paused.
    package var copy: SettingsCopy {
        let source = backup.values.isEmpty ? inherited : backup
        return .with {
            $0.values = source.values
            $0.credentials = source.credentials
            $0.key = backup.key
            $0.timeline = timeline
            $0.generation = generation
        }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &timeline)
        try fields.field(2, &generation)
        try fields.field(3, &values)
        try fields.field(4, &backup)
        try fields.field(5, &inherited)
        try fields.field(6, &ancestors)
        try fields.field(7, &replaces)
        try fields.field(8, &proposal)
        try fields.field(9, &lastChange)
        try fields.field(10, &originalPlaces)
        try fields.field(11, &source)
    }
}
