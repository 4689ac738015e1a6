// FormatMessages.swift: the messages of /martletpb.Storage/Format, Martlet's own RPC for the cluster's format version.
// Belongs here: fields and their numbers. Never here: when a change is allowed (Member/Format).

/// Asks for the cluster's format, or changes it.
package struct FormatRequest: FieldMessage, Hashable {
    /// The requested version; 0 only queries the format.
    ///
    /// Field 1 is unused, so a leader of 0.5.0 or earlier decodes a forwarded request as a revocation of lease 0.
    package var version: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &version)
    }
}

/// The format state after a request; the request changed nothing if `target` differs from the requested version.
package struct FormatResponse: FieldMessage, Hashable {
    /// The format that a release must support to read the store.
    package var current: UInt64 = 0
    /// The format of new writes; lower than `current` until all values are converted.
    package var target: UInt64 = 0
    /// The newest format that the leader's release knows.
    package var newest: UInt64 = 0
    /// The revision that the conversion of values has reached; 0 if none is running.
    package var convertingRevision: Int64 = 0
    /// Whether the conversion is waiting for free space.
    package var lacksSpace = false
    /// The members that do not support the requested format, or the newest format if none was requested.
    package var refusing: [String] = []
    /// Members from which the leader has not heard, so that their release is unknown.
    package var unreachable: [String] = []
    /// Whether the CORRUPT alarm is active, so that a conversion cannot be expected to finish.
    package var isCorrupt = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &current)
        try fields.field(2, &target)
        try fields.field(3, &newest)
        try fields.field(4, &convertingRevision)
        try fields.field(5, &lacksSpace)
        try fields.field(6, &refusing)
        try fields.field(7, &unreachable)
        try fields.field(8, &isCorrupt)
    }
}
