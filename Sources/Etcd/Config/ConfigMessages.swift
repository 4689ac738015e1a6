// ConfigMessages.swift: the messages of /martletpb.Cluster/Config.
// Belongs here: fields and their numbers. Never here: handling them (ConfigService.swift, Executor+Config.swift).

/// Reads or changes the `ConfigRecord`.
///
/// Field 1 is unused, so an older leader decodes the request as a revocation of lease 0 and refuses it.
package struct ConfigRequest: FieldMessage, Hashable {
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let read = Action(rawValue: 0)
        /// Commits a change, or makes it the record's proposal if it needs every member.
        package static let propose = Action(rawValue: 1)
        package static let commit = Action(rawValue: 2)
        package static let cancel = Action(rawValue: 3)
        /// Only members send this: their response to the proposal.
        package static let respond = Action(rawValue: 4)
        /// Only members send this: their host's copy of the backup settings, after a restore.
        package static let inherit = Action(rawValue: 5)

        package var isInternal: Bool { self == .respond || self == .inherit }
    }

    package var action = Action.read
    /// Actions other than `propose` use its ID.
    package var change = ConfigChange.empty
    /// The receiving member stores these in its files, and never forwards them.
    package var secrets = BackupSecrets.empty

    // The receiving member sets the remaining fields.
    /// Whether a certificate or a login has proven that the sender is the administrator.
    package var isVerified = false
    /// The bucket in the receiving member's flags, which the response repeats.
    package var flagBucket = ""
    /// If it is not empty, the request goes no further.
    package var refusal = ""
    /// For `inherit`.
    package var copy = SettingsCopy.empty

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &action)
        try fields.field(3, &change)
        try fields.field(4, &secrets)
        try fields.field(20, &isVerified)
        try fields.field(21, &flagBucket)
        try fields.field(22, &refusal)
        try fields.field(23, &copy)
    }
}

package struct ConfigResponse: FieldMessage, Hashable {
    /// Why nothing was changed; if it is not empty, the other fields are.
    package var refusal = ""
    package var record = ConfigRecord.empty
    package var members: [WireMember] = []
    package var flagBucket = ""
    /// The raw `ClusterVersion`; 0 from a leader of 0.12.0, which would store a setting that it does not know.
    package var clusterVersion: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &refusal)
        try fields.field(2, &record)
        try fields.field(3, &members)
        try fields.field(4, &flagBucket)
        try fields.field(5, &clusterVersion)
    }
}

/// What members need for backups and for a source, and must not put into the database.
package struct BackupSecrets: FieldMessage, Hashable {
    /// Recovery keys, as in a file of age identities.
    package var keys = ""
    /// Credentials, each as the text of its file.
    package var credentials: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &keys)
        try fields.field(2, &credentials)
    }
}
