// ClusterResponses.swift: encodes the Cluster service's responses, and decodes those that starting members read.
// Belongs here: fields and their order. Never here: the membership itself. Elsewhere: BootstrapMessages.swift.
// Source: etcd rpc.proto; the headers of these responses have revision 0 (rule G4).

/// One member of the cluster as clients see it (etcd rpc.proto, Member).
package struct WireMember: Hashable, Sendable {
    package var id: UInt64 = 0
    /// Empty until the member has started once (rule K1).
    package var name = ""
    package var peerURLs: [String] = []
    /// Empty until the member has started once (rule K1).
    package var clientURLs: [String] = []
    package var isLearner = false

    package static var empty: Self { Self() }
}

extension WireMember: FieldMessage {
    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &name)
        try fields.field(3, &peerURLs)
        try fields.field(4, &clientURLs)
        try fields.field(5, &isLearner)
    }
}

package struct MemberAddResponse: FieldMessage, Hashable {
    package var header = ResponseHeader.empty
    package var added = WireMember()
    package var members: [WireMember] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &header)
        try fields.field(2, &added)
        try fields.field(3, &members)
    }
}

extension ProtoWriter {
    /// Encodes the response of MemberList, MemberRemove, MemberUpdate or MemberPromote.
    package mutating func memberListResponse(_ header: ResponseHeader, members: [WireMember]) {
        self.header(header)
        for member in members { message(2, member) }
    }

    package mutating func memberAddResponse(
        _ header: ResponseHeader, added: WireMember, members: [WireMember]
    ) {
        self.header(header)
        message(2, added)
        for member in members { message(3, member) }
    }
}
