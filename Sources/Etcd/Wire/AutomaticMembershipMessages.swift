// AutomaticMembershipMessages.swift: peer messages for bootstrap and for the desired cluster size.
// Belongs here: fields and their numbers. Never here: authorization (JoinGate.swift), handling the messages.

/// Identifies the member at a peer URL, and carries the challenge for authenticating to it.
package struct ParticipantResponse: FieldMessage, Hashable {
    package struct State: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// The member has no data, and waits to bootstrap or join a cluster.
        package static let waiting = State(rawValue: 1)
        /// The member lost its data, so it may join a cluster but not bootstrap one.
        package static let lost = State(rawValue: 2)
        /// The member is bootstrapping a cluster that may not exist yet.
        package static let bootstrapping = State(rawValue: 3)
        /// The member has a cluster's data.
        package static let running = State(rawValue: 4)
    }

    package var state = State(rawValue: 0)
    package var name = ""
    package var peerURLs: [String] = []
    /// A random ID of the waiting process, so that a request for an earlier process is not accepted after a restart.
    package var processNonce: UInt64 = 0
    /// The cluster that the member is bootstrapping or belongs to.
    package var clusterID: UInt64 = 0
    package var challenge = Bytes()
    /// Whether the member has a cluster's data but knows no leader; older releases never set this.
    package var hasNoLeader = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &state)
        try fields.field(2, &name)
        try fields.field(3, &peerURLs)
        try fields.field(4, &processNonce)
        try fields.field(5, &clusterID)
        try fields.field(6, &challenge)
        try fields.field(7, &hasNoLeader)
    }
}

/// A request with proof that its sender is authorized.
package struct AuthenticatedRequest: FieldMessage, Hashable {
    package var content = Bytes()
    /// The challenge that the recipient issued.
    package var challenge = Bytes()
    /// Empty if the sender's certificate is sufficient proof.
    package var proof = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &content)
        try fields.field(2, &challenge)
        try fields.field(3, &proof)
    }
}

/// Asks a waiting member to bootstrap a cluster with others.
package struct BootstrapProposal: FieldMessage, Hashable {
    /// The recipient's `ParticipantResponse.processNonce`.
    package var processNonce: UInt64 = 0
    /// All initial members, with names and peer URLs.
    package var members: [WireMember] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &processNonce)
        try fields.field(2, &members)
    }
}

package struct BootstrapProposalResponse: FieldMessage, Hashable {
    /// The reason for refusal; empty if the request was accepted and persisted.
    package var refusal = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &refusal)
    }
}

/// Sets the desired cluster size.
package struct DeclareMembersRequest: FieldMessage, Hashable {
    /// The desired size; 0 clears it.
    package var count: Int64 = 0
    /// Orders the updates from one source; 0 marks an operator's request, which always applies.
    package var version: Int64 = 0
    /// The StatefulSet whose replica count this is; members that are not its pods are unaffected.
    package var statefulSet = ""
    /// Whether the leader has just read the count from Kubernetes itself.
    ///
    /// The count then applies even with a lower version, as occurs after Kubernetes is restored from a backup.
    package var isCurrent = false
    /// The ordinal of the StatefulSet's first pod, plus one; 0 if the sender does not know it.
    package var firstOrdinalPlusOne: Int64 = 0
    /// A member that is down, to be removed before the cluster shrinks; 0 for none.
    ///
    /// If set, the request changes no size, and the response is that of MemberRemove. Older releases ignore this field.
    package var removedID: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &count)
        try fields.field(2, &version)
        try fields.field(3, &statefulSet)
        try fields.field(4, &isCurrent)
        try fields.field(5, &firstOrdinalPlusOne)
        try fields.field(6, &removedID)
    }
}

/// The desired cluster size, and the members in excess of it.
package struct DeclareMembersResponse: FieldMessage, Hashable {
    /// The desired size; 0 if none is set.
    package var count: Int64 = 0
    package var members: [WireMember] = []
    /// The members to be removed, in order of removal.
    package var surplus: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &count)
        try fields.field(2, &members)
        try fields.field(3, &surplus)
    }
}
