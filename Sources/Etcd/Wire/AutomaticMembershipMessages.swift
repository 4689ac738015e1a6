// AutomaticMembershipMessages.swift: peer messages for bootstrap and for the desired cluster size.
// Belongs here: fields and their numbers. Never here: authorization (JoinGate.swift), handling the messages.

/// Identifies the member at a peer URL, and carries the challenge for authenticating to it.
package struct ParticipantResponse: FieldMessage, Hashable {
    /// How far a member has come.
    package struct State: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// It has nothing, and waits to be told of a cluster.
        package static let waiting = State(rawValue: 1)
        /// It has nothing any more: it can only join.
        package static let lost = State(rawValue: 2)
        /// It founds a cluster, which may not be there yet.
        package static let bootstrapping = State(rawValue: 3)
        /// It has a cluster's data.
        package static let running = State(rawValue: 4)
    }

    package var state = State(rawValue: 0)
    package var name = ""
    package var peerURLs: [String] = []
    /// Drawn anew by each process that waits: what is meant for an earlier one does not reach a later one.
    package var sessionID: UInt64 = 0
    /// The cluster that it founds or has.
    package var clusterID: UInt64 = 0
    package var challenge = Bytes()
    /// Whether it has a cluster's data and knows no leader; older releases never say so.
    package var hasNoLeader = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &state)
        try fields.field(2, &name)
        try fields.field(3, &peerURLs)
        try fields.field(4, &sessionID)
        try fields.field(5, &clusterID)
        try fields.field(6, &challenge)
        try fields.field(7, &hasNoLeader)
    }
}

/// A request with proof that its sender is authorized.
package struct AuthenticatedRequest: FieldMessage, Hashable {
    package var content = Bytes()
    /// What the asked member gave out.
    package var challenge = Bytes()
    /// Empty where a certificate is proof enough.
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
    /// The seat that is meant.
    package var sessionID: UInt64 = 0
    /// All initial members, with names and peer URLs.
    package var members: [WireMember] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &sessionID)
        try fields.field(2, &members)
    }
}

/// The result of a bootstrap request.
package struct BootstrapProposalResponse: FieldMessage, Hashable {
    /// Why it was refused; empty if it was not, and is on the disk.
    package var refusal = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &refusal)
    }
}

/// Sets the desired cluster size.
package struct DeclareMembersRequest: FieldMessage, Hashable {
    /// 0 for any number.
    package var count: Int64 = 0
    /// Tells later words of one source from earlier ones; 0 for an operator's, which counts in any case.
    package var version: Int64 = 0
    /// The StatefulSet that is to have so many pods: of members that are no pods of it the number says nothing.
    package var statefulSet = ""
    /// Whether the leader has just read it: then it counts, though the version is a lower one.
    ///
    /// Kubernetes was restored.
    package var isCurrent = false
    /// The number of its first pod, plus one; 0 from whoever does not know it.
    package var firstOrdinalPlusOne: Int64 = 0
    /// A member to remove instead, because it is down and the size is about to shrink; 0 for none.
    ///
    /// The response is then that of MemberRemove. Older releases ignore this field.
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
    /// 0 for any number.
    package var count: Int64 = 0
    package var members: [WireMember] = []
    /// Those that leave, the first one first.
    package var surplus: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &count)
        try fields.field(2, &members)
        try fields.field(3, &surplus)
    }
}
