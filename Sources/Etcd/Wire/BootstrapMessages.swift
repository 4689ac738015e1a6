// BootstrapMessages.swift: the request that a member without data sends to a running peer, and its response.
// Belongs here: fields. Never here: the resulting decisions (BootstrapPlan.swift).
// Source: Rules.md K10. The response is a MemberListResponse with extra fields, so the list has the standard form.

/// Requests the member list.
package struct BootstrapRequest: FieldMessage, Hashable {
    /// The ID that the requester would use or once used; 0 for none.
    package var memberID: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &memberID)
    }
}

/// The member list, and the requester's status in the cluster.
package struct BootstrapResponse: WireMessage, Hashable {
    package var clusterID: UInt64 = 0
    package var responderID: UInt64 = 0
    package var members: [WireMember] = []
    /// Whether the requester's ID has been removed from the cluster (K5).
    package var isRemoved = false
    /// Whether the responder is still bootstrapping and has no confirmed cluster state.
    package var isBootstrapping = false
    /// Whether the bootstrapping responder has voted and may hold the initial tables, but not know if they committed.
    package var isUndecided = false
    /// Whether the requester's ID has voted for, accepted entries from, or led the responder since that started.
    package var hasParticipated = false
    /// Whether the list may be outdated because the responder is not an established leader; older releases never set
    /// it.
    package var mayBeStale = false
    /// Whether the responder holds etcd's data and is waiting for a majority to migrate it.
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
