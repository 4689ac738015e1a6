// ConfigReport.swift: what a member reports about the cluster settings, and about the flags that should be equal.
// Belongs here: fields and their numbers. Never here: judging them (Survey+Config.swift).

package import Etcd

package struct ConfigReport: FieldMessage {
    /// One setting or flag; a bucket appears as a digest, because its name is not for every reader.
    package struct Setting: FieldMessage {
        package var name = ""
        /// The value in effect.
        package var text = ""
        /// The value that applies without a cluster setting.
        package var flagText = ""
        package var isFlagGiven = false
        /// False if the value may differ between members, or has no effect on this one.
        package var isShared = false

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &name)
            try fields.field(2, &text)
            try fields.field(3, &flagText)
            try fields.field(4, &isFlagGiven)
            try fields.field(5, &isShared)
        }
    }

    /// Of the record that the member follows.
    package var generation: UInt64 = 0
    package var settings: [Setting] = []
    package var hasClusterSettings = false
    /// The public key with which the member encrypts; empty if its backups are plain.
    package var key = ""
    /// Why the member cannot write backups as they are configured; empty if it can.
    package var failure = ""
    /// Whether the cluster has backup settings from before a restore, which are not in force.
    package var hasInheritedSettings = false
    package var lacksInheritedArchive = false
    /// The timeline of a cluster that was restored to replace this one; 0 for none.
    package var successor: UInt64 = 0
    /// Whether the member has yet to write the recovery record with `key`.
    package var isRecordPending = false
    /// The `CARecord.generation` in the recovery record that the member has written; 0 if it has written none.
    package var recordedCAGeneration: UInt64 = 0
    /// Whether the cluster is a rehearsal, and the member's flags name a place of the original.
    package var ignoresBackupFlags = false

    package static var empty: Self { Self() }

    package subscript(setting: ClusterSetting) -> Setting? {
        settings.first { $0.name == setting.rawValue }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &generation)
        try fields.field(2, &settings)
        try fields.field(3, &hasClusterSettings)
        try fields.field(4, &key)
        try fields.field(5, &failure)
        try fields.field(6, &hasInheritedSettings)
        try fields.field(7, &lacksInheritedArchive)
        try fields.field(8, &successor)
        try fields.field(9, &isRecordPending)
        try fields.field(10, &recordedCAGeneration)
        try fields.field(11, &ignoresBackupFlags)
    }
}
