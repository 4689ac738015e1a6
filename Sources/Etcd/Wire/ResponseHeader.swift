// ResponseHeader.swift: the header that most responses begin with.
// Belongs here: its fields and encoding. Never here: which response carries which header (rules G4 to G6).
// Source: etcd rpc.proto, ResponseHeader; it is field 1 of every response that has a header.

/// Identifies the responding member and the revision (etcd rpc.proto, ResponseHeader).
package struct ResponseHeader: Hashable, Sendable {
    package var clusterID: UInt64
    package var memberID: UInt64
    package var revision: Int64
    package var raftTerm: UInt64

    /// Lets other modules build the header of every response without `with`, which costs them a call to generic code.
    package init(clusterID: UInt64, memberID: UInt64, revision: Int64, raftTerm: UInt64) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.revision = revision
        self.raftTerm = raftTerm
    }

    /// The all-zero header, which is also what a nested transaction's response carries (rule G6).
    package static var empty: Self { Self(clusterID: 0, memberID: 0, revision: 0, raftTerm: 0) }

    /// The header of a response inside a transaction, which has only the revision (rule G6).
    package static func inTxn(revision: Int64) -> ResponseHeader {
        .with { $0.revision = revision }
    }

    /// The encoded size without tag and length prefix.
    package var bodySize: Int {
        WireSize.uint64(1, clusterID) + WireSize.uint64(2, memberID)
            + WireSize.int64(3, revision) + WireSize.uint64(4, raftTerm)
    }

    /// The encoded size including tag and length prefix.
    package var fieldSize: Int { WireSize.lengthDelimited(1, bodySize) }
}

extension ResponseHeader: FieldMessage {
    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &clusterID)
        try fields.field(2, &memberID)
        try fields.field(3, &revision)
        try fields.field(4, &raftTerm)
    }
}

extension WireCursor {
    /// Writes the header as field 1, even if it is empty; `bodySize` must equal `header.bodySize`.
    @inline(__always)
    package mutating func header(_ header: ResponseHeader, bodySize: Int) {
        tag(1, .lengthDelimited)
        varint(UInt64(bodySize))
        uint64(1, header.clusterID)
        uint64(2, header.memberID)
        int64(3, header.revision)
        uint64(4, header.raftTerm)
    }
}

extension ProtoWriter {
    /// Appends the header as field 1, even if it is empty.
    package mutating func header(_ header: ResponseHeader) {
        let bodySize = header.bodySize
        append(exactly: WireSize.lengthDelimited(1, bodySize)) { cursor in
            cursor.header(header, bodySize: bodySize)
        }
    }

    /// Writes a response that consists only of a header, such as CompactionResponse.
    package mutating func headerOnlyResponse(_ header: ResponseHeader) {
        self.header(header)
    }
}
