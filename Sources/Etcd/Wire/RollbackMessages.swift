// RollbackMessages.swift: the replicated state of a rollback to etcd.
// Belongs here: fields and their encoding. Never here: the steps (Standby/Rollback).

/// The part of a `StandbyRecord` from which any leader continues a rollback.
package struct RollbackRecord: FieldMessage, Hashable {
    package struct Stage: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let none = Stage(rawValue: 0)
        /// etcd cannot be used yet.
        package static let waiting = Stage(rawValue: 1)
        package static let comparing = Stage(rawValue: 2)
        package static let replaying = Stage(rawValue: 3)
        /// The replay has come as close as it can without slowing the writers.
        package static let ready = Stage(rawValue: 4)
    }

    /// Counts the rollbacks, so that progress of an earlier one is refused.
    package var number: UInt64 = 0
    package var stage = Stage.none
    /// Why etcd cannot be used yet, or why the rollback was given up.
    package var reason = ""
    /// The history after this revision is kept, even if it is compacted.
    package var keptAfter: Int64 = 0
    /// The last etcd to which a revision may have been sent.
    package var clusterID: UInt64 = 0
    /// When the first leader began, in seconds since 1970, and how long after that the rollback is given up.
    package var startSecond: Int64 = 0
    package var limitMilliseconds: UInt64 = 0
    /// The limit on requests during a `switchBack`; 0 for none.
    package var writesPerSecond: UInt64 = 0
    /// The revision at which etcd became the source; 0 before that.
    package var switchedRevision: Int64 = 0

    package var isActive: Bool { stage != .none }
    /// Whether etcd is known to have a state of this cluster.
    package var isVerified: Bool { stage == .replaying || stage == .ready }

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &number)
        try fields.field(2, &stage)
        try fields.field(3, &reason)
        try fields.field(4, &keptAfter)
        try fields.field(5, &clusterID)
        try fields.field(6, &limitMilliseconds)
        try fields.field(7, &writesPerSecond)
        try fields.field(8, &startSecond)
        try fields.field(9, &switchedRevision)
    }
}

/// Where a member expects etcd, and the limits that etcd needs for that member's writes.
package struct RollbackTarget: FieldMessage {
    package var endpoints: [String] = []
    package var requestBytesMax: Int64 = 0
    package var operationsMax: Int64 = 0
    /// Whether users have just changed, so that `loginProblem` may be out of date.
    package var isLoginUnchecked = false
    /// Why an etcd with this cluster's users would refuse the member; empty if it would not.
    package var loginProblem = ""
    /// Whether only a certificate identifies the member to an etcd with users.
    package var loginNeedsTLS = false
    /// Whether the member has a CA or a certificate for etcd.
    package var hasTLSFiles = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &endpoints)
        try fields.field(2, &requestBytesMax)
        try fields.field(3, &operationsMax)
        try fields.field(4, &isLoginUnchecked)
        try fields.field(5, &loginProblem)
        try fields.field(6, &loginNeedsTLS)
        try fields.field(7, &hasTLSFiles)
    }
}
