// HealthBeacon.swift: what every member regularly tells all others about itself.
// Belongs here: the fields and their encoding. Never here: conclusions (PeerHealth.swift).
// Why: Raft's messages connect each member only with the leader, so they cannot tell a cut link from a lost quorum.

package import Etcd
internal import Raft

package struct HealthBeacon: WireMessage, Hashable {
    /// Nil if this release does not know the sender's state.
    var state: ServiceState?
    /// Whether the sender serves and shows no sign of trouble, so that others may leave their clients to it.
    var takesClients = false
    var incarnation: UInt64 = 0
    var applied = LogIndex.zero
    /// The members that the sender has recently heard from.
    var heard: [MemberID] = []
    /// Those of them that hear the sender too.
    var reached: [MemberID] = []
    var voting = VotingPolicy.fixed
    var failureDomain = ""
    /// Whether the sender, as the leader, would finish a joint change of the voters.
    var swapsJointly = false
    var version = ClusterVersion.unannounced

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: state = ServiceState(rawValue: try reader.string(field))
            case 2: takesClients = try reader.bool(field)
            case 3: incarnation = try reader.uint64(field)
            case 4: applied = LogIndex(try reader.uint64(field))
            case 5: heard.append(MemberID(try reader.uint64(field)))
            case 6: reached.append(MemberID(try reader.uint64(field)))
            case 7: voting = VotingPolicy(rawValue: try reader.uint64(field)) ?? .fixed
            case 8: failureDomain = try reader.string(field)
            case 9: swapsJointly = try reader.bool(field)
            case 10: version = ClusterVersion(rawValue: try reader.uint64(field))
            default: try reader.skip(field)
            }
            guard max(heard.count, reached.count) <= Membership.membersMax else {
                throw .tooManyItems
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.string(1, state?.rawValue ?? "")
        writer.bool(2, takesClients)
        writer.uint64(3, incarnation)
        writer.uint64(4, applied.rawValue)
        for member in heard { writer.uint64(5, member.rawValue) }
        for member in reached { writer.uint64(6, member.rawValue) }
        writer.uint64(7, voting.rawValue)
        writer.string(8, failureDomain)
        writer.bool(9, swapsJointly)
        writer.uint64(10, version.rawValue)
    }
}
