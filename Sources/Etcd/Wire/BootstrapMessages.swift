// BootstrapMessages.swift: what a member that starts without data asks one that runs, and its answer.
// Belongs here: fields. Never here: what follows from them (BootstrapPlan.swift).
// Source: Rules.md K10. The answer is a MemberListResponse with some fields more, so that its list
// has the form that clients know.

/// Asks who the members are.
package struct BootstrapRequest: FieldMessage, Hashable {
    /// The id that the asker would use or once used; 0 for none.
    package var memberID: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &memberID)
    }
}

/// Says who the members are, and whether the asker is none any more.
package struct BootstrapResponse: WireMessage, Hashable {
    /// The cluster's id, and the id of the member that answers.
    package var clusterID: UInt64 = 0
    package var responderID: UInt64 = 0
    package var members: [WireMember] = []
    /// Whether the id that was asked about has been removed (K5).
    package var isRemoved = false
    /// Whether the answering member is founding the cluster and knows nothing of it yet.
    package var isBootstrapping = false
    /// Whether it has some data for all that: it voted, and may hold the first tables, but can't tell if they count.
    package var isUndecided = false
    /// Whether the id that was asked about voted for the answering member, accepted entries of its, or led it, since
    /// that one began.
    package var hasParticipated = false
    /// Whether the members may be others by now, for the answering one does not lead, or has only just begun to; older
    /// releases never say so.
    package var mayBeStale = false
    /// Whether the answering member holds etcd's data, and waits for a majority to migrate it.
    package var isMigrating = false

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1:
                var header = self.header
                try reader.message(field, into: &header)
                (clusterID, responderID) = (header.clusterID, header.memberID)
            case 2: try reader.messages(field, into: &members)
            case 15: isRemoved = try reader.bool(field)
            case 16: isBootstrapping = try reader.bool(field)
            case 17: isUndecided = try reader.bool(field)
            case 18: hasParticipated = try reader.bool(field)
            case 19: mayBeStale = try reader.bool(field)
            case 20: isMigrating = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    private var header: ResponseHeader {
        .with { ($0.clusterID, $0.memberID) = (clusterID, responderID) }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.memberListResponse(header, members: members)
        writer.bool(15, isRemoved)
        writer.bool(16, isBootstrapping)
        writer.bool(17, isUndecided)
        writer.bool(18, hasParticipated)
        writer.bool(19, mayBeStale)
        writer.bool(20, isMigrating)
    }
}
