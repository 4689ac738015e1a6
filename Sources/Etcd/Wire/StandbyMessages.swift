// StandbyMessages.swift: the messages of /martletpb.Cluster/Standby, and a standby's replicated record.
// Belongs here: fields and their encoding. Never here: which change is allowed (Executor+Standby.swift).

package import Calls

/// Reads or changes a cluster's `StandbyRecord`.
///
/// Field 1 is unused, so an older leader decodes the request as a revocation of lease 0 and refuses it.
package struct StandbyRequest: FieldMessage, Hashable {
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let read = Action(rawValue: 0)
        /// Does the slow parts of a promotion while the source still has clients.
        package static let prepare = Action(rawValue: 1)
        /// Checks that the source is unused, and that the standby has all of its data.
        package static let check = Action(rawValue: 2)
        /// Follows the source again if it continues the standby's history.
        package static let resume = Action(rawValue: 3)
        /// Like `resume`, but otherwise replaces the standby's data.
        package static let replace = Action(rawValue: 4)
        package static let force = Action(rawValue: 5)
        package static let demote = Action(rawValue: 6)
        package static let cancelDemotion = Action(rawValue: 7)
        /// Asks the leader to reach the source's current revision, for linearizable reads; only members send it.
        package static let barrier = Action(rawValue: 8)
        /// Sent in place of a deposed leader's `StandbyCommand`, which the new leader must refuse.
        package static let obsolete = Action(rawValue: 9)
        /// Promotes right after a successful `check`; a separate request, so that an interrupted command does not.
        package static let promote = Action(rawValue: 10)
        /// Tells a leader that cannot reach the source that `member` can.
        package static let volunteer = Action(rawValue: 11)
        /// Turns relaying on, after checking that the source allows it.
        package static let startRelay = Action(rawValue: 12)
        package static let stopRelay = Action(rawValue: 13)
        /// Like `promote` for a standby that relays: holds all writes, checks again, and promotes.
        package static let cutOver = Action(rawValue: 14)
        /// Tells the leader what a member has relayed.
        package static let report = Action(rawValue: 15)
        /// Starts to replay this cluster's revisions to the etcd that is the members' source.
        package static let startRollback = Action(rawValue: 16)
        package static let cancelRollback = Action(rawValue: 17)
        /// Holds all writes, replays the rest, and makes the cluster a standby that relays to that etcd.
        package static let switchBack = Action(rawValue: 18)

        /// Whether only members send the action.
        package var isInternal: Bool { [.barrier, .obsolete, .volunteer, .report].contains(self) }
    }

    package var action = Action.read
    /// How long the source must have no writes before a promotion.
    package var quietMilliseconds: Int64 = 0
    /// The longest interval at which clients renew a lease; 0 for half of each lease's TTL.
    package var renewalSeconds: Int64 = 0
    /// By how much a forced promotion raises the revision.
    package var bump: Int64 = 0
    /// The revision after which a client's write prevents a promotion; 0 for the source's current revision.
    package var quietRevision: Int64 = 0
    /// Whether `quietMilliseconds` is only the maximum of a period that follows from the source's history.
    package var derivesQuietPeriod = false
    package var member: UInt64 = 0
    package var report = RelayReport.empty
    /// How long a rollback may take, or a `switchBack` may slow the writers.
    package var limitMilliseconds: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &action)
        try fields.field(3, &quietMilliseconds)
        try fields.field(4, &renewalSeconds)
        try fields.field(5, &bump)
        try fields.field(6, &quietRevision)
        try fields.field(7, &derivesQuietPeriod)
        try fields.field(8, &member)
        try fields.field(9, &report)
        try fields.field(10, &limitMilliseconds)
    }
}

/// An operator's request that needs the source, and that the leader's `SourceFollower` therefore executes.
package struct StandbyTask: FieldMessage, Hashable {
    package var number: UInt64 = 0
    /// The Raft term of the request; no later leader executes it.
    package var term: UInt64 = 0
    package var request = StandbyRequest.empty
    package var isFinished = false
    /// Why the task failed; empty if it succeeded.
    package var refusal = ""
    /// After how long a refused promotion can succeed, unless a lease is renewed; 0 for any other refusal.
    package var retrySeconds: Int64 = 0
    /// The store's revision, and the leader's monotonic clock, when the task finished.
    package var revision: Int64 = 0
    package var milliseconds: UInt64 = 0
    /// What works on the source, and would fail after a promotion.
    package var warnings: [String] = []
    /// After a `prepare`, how long a promotion would wait for the source to be quiet.
    package var quietSeconds: Int64 = 0
    /// After a `cutOver` or `switchBack`, for how long writes had been held when it finished.
    package var heldMilliseconds: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &number)
        try fields.field(2, &term)
        try fields.field(3, &request)
        try fields.field(4, &isFinished)
        try fields.field(5, &refusal)
        try fields.field(6, &retrySeconds)
        try fields.field(7, &revision)
        try fields.field(8, &milliseconds)
        try fields.field(9, &warnings)
        try fields.field(10, &quietSeconds)
        try fields.field(11, &heldMilliseconds)
    }
}

/// The replicated state of a standby; its position in the source's history is the store's own revision.
package struct StandbyRecord: FieldMessage, Hashable {
    package struct Phase: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// An ordinary cluster.
        package static let none = Phase(rawValue: 0)
        /// The tables hold only a part of the source's snapshot.
        package static let copying = Phase(rawValue: 1)
        package static let following = Phase(rawValue: 2)
        /// The source does not continue the standby's history.
        package static let stopped = Phase(rawValue: 3)
        package static let promoted = Phase(rawValue: 4)
        /// A former primary that is read-only, and follows no source yet.
        package static let demoted = Phase(rawValue: 5)

        private static let names = [
            "none", "copying", "following", "stopped", "promoted", "demoted",
        ]

        package var name: String {
            Self.names.indices.contains(Int(rawValue)) ? Self.names[Int(rawValue)] : "unknown"
        }

        package var isReadOnly: Bool { self != .none && self != .promoted }
        /// Whether the cluster is a standby with a complete state of its source.
        package var hasSourceData: Bool { self == .following || self == .stopped }
    }

    /// What a member without a managed CA does with a certificate from the CA of its source's clients.
    package struct SourceClients: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// An earlier release has made this standby, or it has been a primary, so it keeps its clients.
        package static let kept = SourceClients(rawValue: 0)
        /// The source may have revoked it, so the member's flags must say which ones count.
        package static let byFlags = SourceClients(rawValue: 1)
        /// The source admits keys by a list that no flag can follow.
        package static let refused = SourceClients(rawValue: 2)
    }

    package var phase = Phase.none
    /// Counts the changes of `phase`, so that a command from before a change is refused.
    package var epoch: UInt64 = 0
    /// The source's endpoints, for messages.
    package var source = ""
    package var sourceClusterID: UInt64 = 0
    /// The source's last known Raft term and commit index, which only a restore lowers.
    package var sourceTerm: UInt64 = 0
    package var sourceIndex: UInt64 = 0
    /// The client URLs that the source has listed.
    package var memberURLs: [String] = []
    /// The Raft term of a leader that cannot reach the source, and a member that has reached it since; 0 for none.
    package var unreachableTerm: UInt64 = 0
    package var volunteer: UInt64 = 0
    /// The most bytes, and the most puts, in one revision of the source.
    package var writeBytesMax: Int64 = 0
    package var putsMax: Int64 = 0
    package var stopReason = ""
    /// The source's revision when the standby stopped, which a forced promotion must exceed.
    package var stopRevision: Int64 = 0
    /// The revision and Unix time of the last successful comparison with the source.
    package var comparedRevision: Int64 = 0
    package var comparedSecond: Int64 = 0
    /// Whether the standby has reconnected on weak evidence since, so that this comparison no longer counts.
    package var needsComparison = false
    /// The source's auth revision at the last copy of its users, and a Unix time at which they were current.
    package var authRevision: UInt64 = 0
    package var usersSecond: Int64 = 0
    /// The last revision before, and the first readable revision after, the latest replacement of the data.
    package var gapStart: Int64 = 0
    package var gapEnd: Int64 = 0
    /// The Unix time of that replacement, and the backup of the earlier data if the replacement was automatic.
    package var gapSecond: Int64 = 0
    package var gapBackup = ""
    /// The last revision that came from the source, once the cluster is promoted.
    package var promotedRevision: Int64 = 0
    /// A revision that a client wrote to the source after `promotedRevision`; 0 if none is known.
    package var strayRevision: Int64 = 0
    /// The number of the latest barrier, and of the latest one after which the source's revision was reached.
    package var barrier: UInt64 = 0
    package var passedBarrier: UInt64 = 0
    /// The log index at which the cluster last started a timeline without a restore; 0 if it never did.
    package var timelineIndex: UInt64 = 0
    package var task = StandbyTask.empty
    package var relay = RelayRecord.empty
    package var witness = SourceWitness.empty
    package var rollback = RollbackRecord.empty
    /// Whether the source has refused a connection without a client certificate.
    package var sourceNeedsCertificate = false
    /// Whether the source has refused the standby for want of a user, while the standby had no authentication.
    package var sourceNeedsLogin = false
    package var sourceClients = SourceClients.kept
    /// The key digests of the CAs that the source may accept for clients; empty for a cluster with a managed CA.
    package var sourceAuthorities: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &phase)
        try fields.field(2, &epoch)
        try fields.field(3, &source)
        try fields.field(4, &sourceClusterID)
        try fields.field(5, &stopReason)
        try fields.field(6, &comparedRevision)
        try fields.field(7, &comparedSecond)
        try fields.field(8, &authRevision)
        try fields.field(9, &usersSecond)
        try fields.field(10, &gapStart)
        try fields.field(11, &gapEnd)
        try fields.field(12, &promotedRevision)
        try fields.field(13, &strayRevision)
        try fields.field(14, &barrier)
        try fields.field(15, &passedBarrier)
        try fields.field(16, &timelineIndex)
        try fields.field(17, &task)
        try fields.field(18, &stopRevision)
        try fields.field(19, &sourceTerm)
        try fields.field(20, &memberURLs)
        try fields.field(21, &unreachableTerm)
        try fields.field(22, &volunteer)
        try fields.field(23, &writeBytesMax)
        try fields.field(24, &putsMax)
        try fields.field(25, &gapSecond)
        try fields.field(26, &gapBackup)
        try fields.field(27, &relay)
        try fields.field(28, &sourceIndex)
        try fields.field(29, &needsComparison)
        try fields.field(30, &witness)
        try fields.field(31, &rollback)
        try fields.field(32, &sourceNeedsCertificate)
        try fields.field(33, &sourceNeedsLogin)
        try fields.field(34, &sourceClients)
        try fields.field(35, &sourceAuthorities)
    }
}

extension RPCStatus {
    /// The error that this status stands for.
    ///
    /// Only the text identifies it, because the codes differ between releases of etcd. A reason follows `readOnly`.
    private var etcdError: EtcdError? {
        message.hasPrefix("\(EtcdError.readOnly.rawValue): ")
            ? .readOnly : EtcdError(rawValue: message)
    }

    package func isAny(of errors: EtcdError...) -> Bool {
        etcdError.map { errors.contains($0) } ?? false
    }

    /// Whether the leader does not know one of Martlet's own requests, which travel as the revocation of lease 0.
    package var isFromOlderLeader: Bool { self == EtcdError.leaseNotFound.status }
}

package struct StandbyResponse: FieldMessage {
    package var header = ResponseHeader.empty
    package var record = StandbyRecord.empty
    /// False if the action is not possible in the record's phase.
    package var isAccepted = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &header)
        try fields.field(2, &record)
        try fields.field(3, &isAccepted)
    }
}

/// One member's view of a standby, for `martlet status` and the metrics.
package struct StandbyReport: FieldMessage {
    package var record = StandbyRecord.empty
    /// Whether the member has a source.
    package var isConfigured = false
    /// The time since the standby last had all of the source's revisions; only the leader knows this and the rest.
    package var lagMilliseconds: Int64 = 0
    /// The newest revision that the source has reported; 0 if it has not responded to this leader.
    package var sourceRevision: Int64 = 0
    /// Why the last attempt to follow the source failed.
    package var failure = ""
    /// Whether the other site was promoted, and accepts writes.
    package var isReplaced = false
    /// A member whose relayed writes the leader does not know, so that it cannot notice direct writes.
    package var unreportedMember = ""
    /// Nil if the member's release cannot relay.
    package var relay: RelayState?
    /// The source's quota while the standby relays; 0 if it is unknown.
    package var sourceQuotaBytes: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &record)
        try fields.field(2, &isConfigured)
        try fields.field(3, &lagMilliseconds)
        try fields.field(4, &sourceRevision)
        try fields.field(5, &failure)
        try fields.field(6, &isReplaced)
        try fields.field(7, &unreportedMember)
        try fields.field(8, &relay)
        try fields.field(9, &sourceQuotaBytes)
    }
}
