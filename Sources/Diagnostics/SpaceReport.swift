// SpaceReport.swift: the part of a member's report about its disks, and about when it will run out of space.
// Belongs here: fields and their numbers. Never here: estimating (SpaceHistory.swift), judging (Survey+Space.swift).

package import Etcd

package struct SpaceReport: FieldMessage {
    /// When the quota will be reached; nil if that is not known.
    var quota: Forecast?
    /// The file system of the data directory, then that of `--wal-dir` if it is set.
    var disks: [DiskReport] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &quota)
        try fields.field(2, &disks)
    }
}

/// The file system of one directory.
package struct DiskReport: FieldMessage {
    /// An absolute path.
    package var directory = ""
    package var holdsDatabase = false
    /// The used and the free bytes together; 0 if the file system does not report them.
    package var totalBytes: Int64 = 0
    package var freeBytes: Int64 = 0
    /// When the disk will be full; nil if that is not known.
    var forecast: Forecast?

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &directory)
        try fields.field(2, &holdsDatabase)
        try fields.field(3, &totalBytes)
        try fields.field(4, &freeBytes)
        try fields.field(5, &forecast)
    }
}

/// Steady growth, and the time until it reaches a limit.
struct Forecast: FieldMessage {
    var grownBytes: Int64 = 0
    var observedSeconds: Int64 = 0
    var remainingSeconds: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &grownBytes)
        try fields.field(2, &observedSeconds)
        try fields.field(3, &remainingSeconds)
    }
}
