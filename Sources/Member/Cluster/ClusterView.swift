// ClusterView.swift: the leader's view of the other members, for validating a membership change.
// Belongs here: each member's connectivity and progress. Never here: rules that use them (ReconfigurationRules).
// Source: Rules.md K3, K5, K6; etcd's HealthInterval of 5 seconds.

internal import Raft
internal import Storage

/// The other members as the leader sees them.
struct ClusterView: Equatable, Sendable {
    /// The state of the leader's connection to a member.
    enum Contact: Int, Sendable {
        case none
        /// Connected, but no response for an election timeout; connections to a failed host stay open for seconds.
        case unresponsive
        /// Connected for less than `steadyMilliseconds`.
        case recent
        /// Connected without interruption for at least `steadyMilliseconds`.
        case steady

        var isResponsive: Bool { rawValue >= Contact.recent.rawValue }
    }

    struct Peer: Equatable, Sendable {
        let id: MemberID
        var contact: Contact
        /// The highest index up to which the peer's log matches the leader's.
        var match: LogIndex
        /// The newest store format that the peer accepts; nil if unknown.
        var format: StoreFormat?
    }

    /// How long a connection must have lasted to count in a membership change (Rules.md K3).
    static let steadyMilliseconds: UInt64 = 5000

    /// All members except the leader; a member that is not listed counts as disconnected.
    var peers: [Peer] = []
    /// The index of the last entry on the leader's own disk.
    var lastIndex: LogIndex = .zero

    func contact(with id: MemberID) -> Contact {
        peers.first { $0.id == id }?.contact ?? .none
    }

    /// Whether a member's match index has reached 90% of the leader's last index, as in etcd (Rules.md K6).
    func isCaughtUp(_ id: MemberID) -> Bool {
        guard let peer = peers.first(where: { $0.id == id }) else { return false }
        return Double(peer.match.rawValue) >= Double(lastIndex.rawValue) * 0.9
    }
}
