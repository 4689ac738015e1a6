// UndoStep.swift: the records in the plan file of an undo.
// Belongs here: their fields, whose numbers never change. Never here: the file (UndoPlan.swift).

internal import Etcd

/// The write that restores one key.
struct UndoStep: FieldMessage {
    enum Action: String {
        case recreate, revert, delete
    }

    var key = Bytes()
    var value = Bytes()
    var lease: Int64 = 0
    /// The key's mod revision when the plan was made; 0 if it did not exist.
    var expected: Int64 = 0
    var isDeletion = false
    /// The key's value and lease at revision `expected`.
    var previousValue = Bytes()
    var previousLease: Int64 = 0
    /// The `UndoProtection` of a step that was not written; empty if there is nothing to report.
    var reason = ""

    static var empty: Self { Self() }

    var action: Action { isDeletion ? .delete : expected == 0 ? .recreate : .revert }

    /// The Kubernetes object that the step writes or deletes.
    var object: KubernetesObject? { KubernetesObject(isDeletion ? previousValue : value) }

    /// The key after the step; nil if it does not exist then.
    var result: WireKeyValue? {
        isDeletion
            ? nil
            : WireKeyValue.with {
                $0.key = key
                $0.value = value
                $0.lease = lease
            }
    }

    /// The key before the step; nil if it did not exist.
    var previous: WireKeyValue? {
        expected == 0
            ? nil
            : WireKeyValue.with {
                $0.key = key
                $0.value = previousValue
                $0.lease = previousLease
            }
    }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &key)
        try fields.field(2, &value)
        try fields.field(3, &lease)
        try fields.field(4, &expected)
        try fields.field(5, &isDeletion)
        try fields.field(6, &previousValue)
        try fields.field(7, &previousLease)
        try fields.field(8, &reason)
    }
}

struct UndoCounts: Equatable {
    var recreated: Int64 = 0
    var reverted: Int64 = 0
    var deleted: Int64 = 0

    mutating func add(_ action: UndoStep.Action) {
        switch action {
        case .recreate: recreated += 1
        case .revert: reverted += 1
        case .delete: deleted += 1
        }
    }
}

/// A plan's target and progress.
struct UndoHeader: FieldMessage {
    var clusterID: UInt64 = 0
    /// Describes the undo in the audit log.
    var label = ""
    /// The command that fully reverses an undo begun by an earlier release; otherwise empty.
    var earlierReversal = ""
    /// Whether keys whose lease is gone are restored without a lease.
    var detachesLeases = false
    var stepCount: Int64 = 0
    /// The rank and number of the last completed step.
    var rank: Int64 = 0
    var number: Int64 = 0
    var doneCount: Int64 = 0
    /// The number of completed steps, plus the steps of the batch in flight, whose outcome is unknown.
    var sentCount: Int64 = 0
    /// The cluster's revision before the batch in flight was first sent.
    var sentRevision: Int64 = 0
    /// An upper bound on the revisions at which completed steps were written.
    var doneRevision: Int64 = 0
    /// The number of completed steps that could not be written, and were reported as left alone.
    var skippedCount: Int64 = 0
    /// False in the plans of earlier releases, whose steps lack the previous values and outcomes, and were not
    /// checked against `UndoProtection`.
    var isChecked = false
    /// The number of keys that have no step because they are protected, excluding Kubernetes events.
    var protectedCount: Int64 = 0
    var written = UndoCounts()
    /// Whether the undo has finished or was reversed, and so cannot be resumed.
    var isClosed = false

    static var empty: Self { Self() }

    // Field 10 is reserved.
    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &clusterID)
        try fields.field(2, &label)
        try fields.field(3, &earlierReversal)
        try fields.field(4, &detachesLeases)
        try fields.field(5, &stepCount)
        try fields.field(6, &rank)
        try fields.field(7, &number)
        try fields.field(8, &doneCount)
        try fields.field(9, &skippedCount)
        try fields.field(11, &protectedCount)
        try fields.field(12, &written.recreated)
        try fields.field(13, &written.reverted)
        try fields.field(14, &written.deleted)
        try fields.field(15, &isClosed)
        try fields.field(16, &sentCount)
        try fields.field(17, &sentRevision)
        try fields.field(18, &isChecked)
        try fields.field(19, &doneRevision)
    }
}
