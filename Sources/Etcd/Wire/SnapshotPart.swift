// SnapshotPart.swift: decodes one chunk of a snapshot stream.
// Belongs here: fields and their numbers. Never here: encoding from borrowed bytes (MaintenanceResponses.swift).
// Source: etcd rpc.proto.

/// One message of the stream (etcd rpc.proto, SnapshotResponse).
package struct SnapshotPart: FieldMessage, Hashable {
    /// The number of bytes that follow this part, excluding the checksum.
    package var remainingBytes: UInt64 = 0
    /// A chunk of the file; in the last message, the SHA-256 of all earlier chunks.
    package var blob = Bytes()
    /// The storage version; servers before 3.6 leave it empty.
    package var version = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &remainingBytes)
        try fields.field(3, &blob)
        try fields.field(4, &version)
    }
}

/// The values of `--martlet-snapshot-format`.
package enum SnapshotFormat: String, Sendable, CaseIterable {
    /// The database file of etcd, for etcdctl and etcdutl.
    case etcd
    /// Martlet's own SQLite database file.
    case sqlite
}
