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
package struct BootstrapResponse: FieldMessage, Hashable {
    package var clusterID: UInt64 = 0
    package var responderID: UInt64 = 0
    package var members: [WireMember] = []
    /// Whether the requester's ID has been removed from the cluster (K5).
    package var isRemoved = false
    /// Whether the responder is still bootstrapping and has no confirmed cluster state.
    package var isBootstrapping = false
    /// Whether the responder has seen a term but applied nothing, so it cannot know if the bootstrap completed.
    package var isUndecided = false
    /// Whether the responder, since it started, has seen the requester's ID vote, accept entries or lead.
    package var hasParticipated = false
    /// Whether the list may be outdated because the responder is not an established leader; older releases never set
    /// it.
    package var mayBeStale = false
    /// Whether the responder holds etcd's data and is waiting for a majority to migrate it.
    package var isMigrating = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        // The header is optional here so that it is encoded even if it is empty.
        var header = Optional(self.header)
        try fields.field(1, &header)
        if let header {
            clusterID = header.clusterID
            responderID = header.memberID
        }
        try fields.field(2, &members)
        try fields.field(15, &isRemoved)
        try fields.field(16, &isBootstrapping)
        try fields.field(17, &isUndecided)
        try fields.field(18, &hasParticipated)
        try fields.field(19, &mayBeStale)
        try fields.field(20, &isMigrating)
    }

    private var header: ResponseHeader {
        .with {
            $0.clusterID = clusterID
            $0.memberID = responderID
        }
    }
}
