// ArchiveMessages.swift: the messages of /martletpb.History/Archive, and the archive status that members exchange.
// Belongs here: fields and their numbers. Never here: handling the messages (Backup/Archive).

/// Reads or changes the cluster's record of its archive.
///
/// Field 1 is unused, so an older leader decodes the request as a revocation of lease 0 and refuses it.
package struct ArchiveRequest: FieldMessage, Hashable {
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let read = Action(rawValue: 0)
        /// Records the location and chain that the leader writes to.
        package static let register = Action(rawValue: 1)
        /// Makes a change that has no revision, for `martlet backup check`.
        package static let check = Action(rawValue: 2)
        package static let requestBase = Action(rawValue: 3)
        /// Clears the registration.
        package static let disable = Action(rawValue: 4)
        /// A no-op request that makes an idle leader check its wall clock for jumps.
        package static let checkClock = Action(rawValue: 5)
        package static let recordRollback = Action(rawValue: 6)
        /// Records that members write their own chains.
        package static let registerMemberChain = Action(rawValue: 7)

        /// Whether only members send this action, in which case user authorization is skipped.
        package var isInternal: Bool {
            [.register, .registerMemberChain, .checkClock, .recordRollback].contains(self)
        }
    }

    package var action = Action.read
    package var location = ""
    package var chain = ""
    /// The time of the rollback, for `recordRollback`.
    package var rollbackSecond: Int64 = 0
    /// The sender's time, for `requestBase`.
    package var second: Int64 = 0

    package init(_ action: Action, location: String = "", chain: String = "") {
        self.action = action
        self.location = location
        self.chain = chain
    }

    package static var empty: Self { Self(.read) }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &action)
        try fields.field(3, &location)
        try fields.field(4, &chain)
        try fields.field(5, &rollbackSecond)
        try fields.field(6, &second)
    }
}

/// The replicated record of the cluster's archive; also the response to an `ArchiveRequest`.
package struct ArchiveRecord: FieldMessage, Hashable {
    /// The timeline that the other fields belong to.
    package var timeline: UInt64 = 0
    /// The directory or bucket that leaders write to; empty if leaders do not write the archive.
    package var location = ""
    package var chain = ""
    /// How many checks and bases operators have requested.
    package var checks: UInt64 = 0
    package var baseRequests: UInt64 = 0
    /// The time of the last request for a base; 0 if there was none, or an older release has handled it.
    package var requestSecond: Int64 = 0
    /// The log index of the last change to this record.
    package var index: UInt64 = 0
    /// When the archive was last found to have changes that the cluster lacks; 0 for never.
    package var rollbackSecond: Int64 = 0
    /// Whether a member has registered a chain of its own; if so, at least one member is expected to keep writing one.
    package var hasMemberChains = false
    /// Whether this cluster was restored from one that had an archive, and has neither written one nor turned it off.
    package var lacksInheritedArchive = false

    package var expectsArchive: Bool {
        !location.isEmpty || hasMemberChains || lacksInheritedArchive
    }

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &timeline)
        try fields.field(2, &location)
        try fields.field(3, &chain)
        try fields.field(4, &checks)
        try fields.field(5, &baseRequests)
        try fields.field(6, &index)
        try fields.field(7, &rollbackSecond)
        try fields.field(8, &hasMemberChains)
        try fields.field(9, &lacksInheritedArchive)
        try fields.field(10, &requestSecond)
    }
}

/// One member's view of the archive's progress; never stored, because each update would itself need archiving.
package struct ArchiveProgress: FieldMessage, Hashable {
    /// The member that writes the chain; 0 if unknown.
    package var writer: UInt64 = 0
    package var chain = ""
    /// The newest state that can be restored; the hash is 0 if there is none.
    package var revision: Int64 = 0
    package var hash: UInt64 = 0
    package var index: UInt64 = 0
    /// The time since the archive last had all committed changes.
    package var lagMilliseconds: UInt64 = 0
    /// The value of `ArchiveRecord.baseRequests` that the newest base satisfies.
    package var baseRequests: UInt64 = 0
    /// Whether the location holds another chain that a restore cannot distinguish from this cluster's.
    package var hasConflict = false
    /// The writer's recovery point objective; 0 if no writer has reported one.
    package var rpoMilliseconds: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &writer)
        try fields.field(2, &chain)
        try fields.field(3, &revision)
        try fields.field(4, &hash)
        try fields.field(5, &lagMilliseconds)
        try fields.field(6, &baseRequests)
        try fields.field(7, &hasConflict)
        try fields.field(8, &index)
        try fields.field(9, &rpoMilliseconds)
    }
}
