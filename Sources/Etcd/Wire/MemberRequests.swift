// MemberRequests.swift: internal membership requests, which only members send.
// Belongs here: their fields. Never here: client requests (ClusterRequests.swift), handling (Executor+Cluster.swift).
// Source: Rules.md K9 for publishing; replacing has no counterpart in etcd.

/// Announces a started member's name and client URLs, if the member table has different ones (K9).
package struct PublishMemberRequest: FieldMessage, Hashable {
    package var id: UInt64 = 0
    package var name = ""
    package var clientURLs: [String] = []
    /// Not empty if a sole member corrects its peer URLs.
    package var peerURLs: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &name)
        try fields.field(3, &clientURLs)
        try fields.field(4, &peerURLs)
    }
}

/// Requests a new member ID, for a new member or for a member that has lost its disk.
///
/// The old ID never votes again, so a vote or acknowledgement that was lost with the disk cannot be given twice.
package struct MemberReplaceRequest: FieldMessage, Hashable {
    /// The member to replace, which must not be running; 0 selects the member with these peer URLs, if any.
    package var oldID: UInt64 = 0
    package var name = ""
    package var peerURLs: [String] = []
    /// The pin of the requester's key, which the receiving member takes from the connection.
    package var pin = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &oldID)
        try fields.field(2, &name)
        try fields.field(3, &peerURLs)
        try fields.field(4, &pin)
    }
}
