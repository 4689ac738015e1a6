// HistoryMessages.swift: the messages of /martletpb.History/Changes, Martlet's own RPC for the times of revisions.
// Belongs here: fields and their numbers. Never here: reading the history (Member/Range/ChangeScan.swift).

/// Maps between times and revisions, or lists the changes in a key range.
package struct ChangesRequest: FieldMessage, Hashable {
    package var key = Bytes()
    package var rangeEnd = Bytes()
    /// The Unix time to map to a revision; 0 for none.
    package var second: Int64 = 0
    /// The `PackedRevision` at which the list of changes starts; 0 for no list.
    package var position: Int64 = 0
    /// The last revision of the list.
    package var through: Int64 = 0
    /// The revision to map to a time; 0 for none.
    package var revision: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &key)
        try fields.field(2, &rangeEnd)
        try fields.field(3, &second)
        try fields.field(4, &position)
        try fields.field(5, &through)
        try fields.field(6, &revision)
    }
}

/// The state of the history, and a page of its changes.
package struct ChangesResponse: FieldMessage, Hashable {
    package var revision: Int64 = 0
    package var compacted: Int64 = 0
    /// The bounds on the revision that was current when the requested second began; 0 means before any recorded time.
    package var earliest: Int64 = 0
    package var latest: Int64 = 0
    /// The changes by revision; the last revision may continue on the next page.
    package var changes: [RevisionChanges] = []
    /// Where the next page starts; 0 after the last.
    package var position: Int64 = 0
    package var timeline: UInt64 = 0
    /// The directory or bucket of the continuous backup; empty unless the caller may call Snapshot.
    package var archive = ""
    /// The Unix time of the requested revision; 0 if it is not recorded.
    package var second: Int64 = 0
    /// If a clock jump made the requested time ambiguous, its revision by the recorded timestamps alone; otherwise 0.
    package var labeled: Int64 = 0
    /// The responding member's wall clock, in seconds since 1970.
    package var clock: Int64 = 0
    /// See `ArchiveRecord.rollbackSecond`.
    package var rollbackSecond: Int64 = 0
    /// The revision from which the cluster was restored or recovered; 0 if it never was.
    package var restoredRevision: Int64 = 0
    /// The highest revision at which an earlier timeline may have been restored or rolled back; 0 if none was.
    package var earlierRestoredRevision: Int64 = 0
    /// The cluster of which this one is a standby; 0 for none.
    package var sourceClusterID: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &revision)
        try fields.field(2, &compacted)
        try fields.field(3, &earliest)
        try fields.field(4, &latest)
        try fields.field(5, &changes)
        try fields.field(6, &position)
        try fields.field(7, &timeline)
        try fields.field(8, &archive)
        try fields.field(9, &second)
        try fields.field(10, &labeled)
        try fields.field(11, &clock)
        try fields.field(12, &rollbackSecond)
        try fields.field(13, &restoredRevision)
        try fields.field(14, &earlierRestoredRevision)
        try fields.field(15, &sourceClusterID)
    }
}

/// A summary of one revision's changes in a key range.
package struct RevisionChanges: FieldMessage, Hashable {
    package var revision: Int64 = 0
    /// Seconds since 1970; 0 if the time is not recorded.
    package var second: Int64 = 0
    package var created: Int64 = 0
    package var changed: Int64 = 0
    package var deleted: Int64 = 0
    /// The longest common prefix of the changed keys; a long prefix is truncated (ChangeScan.swift).
    package var prefix = Bytes()
    /// False if `prefix` is the whole of the only changed key.
    package var isPartial = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &revision)
        try fields.field(2, &second)
        try fields.field(3, &created)
        try fields.field(4, &changed)
        try fields.field(5, &deleted)
        try fields.field(6, &prefix)
        try fields.field(7, &isPartial)
    }

    /// Adds the counts and keys of later changes.
    package mutating func add(_ other: RevisionChanges) {
        created = created &+ other.created
        changed = changed &+ other.changed
        deleted &+= other.deleted
        isPartial = isPartial || other.isPartial || prefix != other.prefix
        var length = 0
        while length < min(prefix.count, other.prefix.count), prefix[length] == other.prefix[length]
        {
            length += 1
        }
        if length < prefix.count { prefix = Bytes(Array(prefix.array[..<length])) }
    }
}

/// Appended to the transactions of `martlet undo`, for the audit log; etcd ignores the unknown field.
package struct UndoLabel: FieldMessage, Hashable {
    package var text = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1001, &text)
    }
}
