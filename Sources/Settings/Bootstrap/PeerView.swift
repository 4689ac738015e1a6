// PeerView.swift: what a running peer reports about a member that starts without data.
// Belongs here: comparing the peer's response with the settings. Never here: the decision (StartDecision.swift).
// Source: Rules.md G17, K9, K10.

internal import Etcd
internal import Member
internal import struct Raft.MemberID
internal import Storage

/// A peer's bootstrap response, interpreted with this member's settings.
struct PeerView {
    private let configuration: Configuration
    private let own: InitialMember
    private let running: BootstrapResponse?
    /// The cluster and member IDs that the settings give this member if it bootstraps.
    let initialIdentity: Identity

    /// - Parameter running: nil if no peer responded.
    init(configuration: Configuration, own: InitialMember, running: BootstrapResponse?) {
        self.configuration = configuration
        self.own = own
        self.running = running
        initialIdentity = Identity(
            clusterID: ClusterIdentity.clusterID(
                memberIDs: configuration.initialMemberRows.map(\.id)),
            memberID: ClusterIdentity.memberID(
                peerURLs: own.peerURLs, token: configuration.initialClusterToken))
    }

    private var joins: Bool { configuration.initialClusterState == .existing }

    /// This member's entry in the peer's member list.
    ///
    /// Matching by ID alone is not enough, because a cluster restored with a different token has different member IDs.
    private var listed: WireMember? {
        running?.members.first {
            Self.matches($0, own) || (!joins && $0.id == initialIdentity.member.rawValue)
        }
    }

    var finding: PeerFinding {
        guard let running else { return .noData }
        if running.isRemoved { return .removed }
        if joins, mismatch(running) != nil { return .otherCluster }
        // A member announces its client URLs when it starts (K9).
        guard listed?.clientURLs.isEmpty ?? true else {
            return running.isMigrating ? .migrating : .started
        }
        // An initial member may have voted before announcing client URLs, so it counts as started even without them.
        if joins, listed?.id == initialIdentity.member.rawValue { return .started }
        if !joins, running.clusterID != initialIdentity.clusterID { return .otherCluster }
        return running.mayBeStale ? .unconfirmed : .unstarted
    }

    var rows: [MemberRow] { running?.members.map(MemberRow.init) ?? [] }

    /// This member's row; only for a member that joins or rejoins.
    var listedRow: MemberRow {
        guard let listed else { preconditionFailure("\(finding) names no member") }
        return MemberRow(listed)
    }

    /// This member's IDs in the running cluster; only for a member that joins or rejoins.
    var listedIdentity: Identity {
        Identity(clusterID: running?.clusterID ?? 0, memberID: listedRow.id)
    }

    /// The error to report when `finding` forbids starting.
    var refusal: BootstrapError {
        guard let running else {
            return .noResponse(BootstrapPlan.peersToQuery(configuration).urls.map(\.description))
        }
        return switch finding {
        case .removed: .removed(initialIdentity.member)
        case .migrating: .migrationPending(peer: running.responderID)
        case .otherCluster:
            (joins ? mismatch(running) : nil)
                ?? .otherCluster(running: running.clusterID, own: initialIdentity.clusterID)
        default: .alreadyBootstrapped(initialIdentity.member)
        }
    }

    /// How `--initial-cluster` differs from the members of the running cluster; nil if it does not.
    private func mismatch(_ running: BootstrapResponse) -> BootstrapError? {
        let given = initialMembers(as: running.members)
        guard given.count == running.members.count else {
            return .memberCount(running: running.members, given: given.count)
        }
        for member in running.members where !given.contains(where: { Self.matches(member, $0) }) {
            return .unmatched(member, running: running.members)
        }
        guard listed == nil else { return nil }
        return .ownURLsUnknown(own.peerURLs.map(\.description), running: running.members)
    }

    /// Whether both have the same peer URLs, as text: `BootstrapPlan` has already resolved host names.
    private static func matches(_ member: WireMember, _ given: InitialMember) -> Bool {
        Set(member.peerURLs) == Set(given.peerURLs.map(\.description))
    }

    /// The members of `--initial-cluster`, with nameless URLs grouped by the member in `known` that has them.
    private func initialMembers(as known: [WireMember]) -> [InitialMember] {
        var given = configuration.initialCluster.filter { !$0.name.isEmpty }
        var nameless = configuration.initialCluster.filter(\.name.isEmpty).flatMap(\.peerURLs)
        for member in known {
            let urls = nameless.filter { member.peerURLs.contains($0.description) }
            guard !urls.isEmpty else { continue }
            given.append(InitialMember(name: "", peerURLs: urls))
            nameless.removeAll(where: urls.contains)
        }
        return given + nameless.map { InitialMember(name: "", peerURLs: [$0]) }
    }
}
