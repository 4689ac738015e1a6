// PeerDirectory.swift: the cluster's members as known to this member, and which peers may connect.
// Belongs here: admission. Never here: connections (PeerNetwork.swift), the member table itself (Storage).
// Source: Rules.md K5: a removed ID is never reused.
// The local member table can be outdated, so two kinds of peers outside it are admitted too:
// - A provisional peer may have been added or moved while this member was offline, and may even be the leader (etcd
//   admits any peer that knows the cluster ID and was not removed).
// - A seed member is in the list that this member received when it joined. This member's table is older than that
//   list until it installs a snapshot or applies its own addition.

package import Calls
package import Etcd
package import Raft
package import Storage

/// The members that may connect to this one; confined to the event loop of the peer connections.
package final class PeerDirectory {
    private var rows: [MemberRow]
    /// The member list received when joining; cleared once the local member table has caught up with it.
    private var seedMembers: [MemberRow]
    private var removed: [MemberID] = []
    /// Whether `rows` comes from the database rather than from the initial or seed member list.
    private var hasLoadedMemberTable = false

    /// Peers with an unknown ID or URL that were admitted while this member knew of no other leader.
    private var provisionalPeers: [MemberRow] = []

    /// Known members that have taken part in consensus since this process started.
    private var participants: [MemberID] = []
    /// Whether a voter may not have published its client URLs, so that only `participants` shows whether it ran.
    private var mayHaveUnpublishedVoter = true

    /// Evidence that a peer has the cluster's real data and this member does not.
    ///
    /// Once it is set, only bootstrap connections are admitted, and they get no bootstrap or discovery response.
    private var supersession: Supersession?
    /// The peer URLs that this process advertises; empty if they are not to be checked.
    private var ownURLs: [String] = []
    /// The number of initial members, including this one; 0 if this member did not bootstrap the cluster.
    package private(set) var initialMemberCount = 0
    /// Whether this process started without data, apart from the log entry that creates the tables.
    private var beganEmpty = false
    /// Whether this member migrated from a single-node etcd that had already run, rather than from a fresh restore.
    private var migratedAsSingleNode = false
    /// The persisted outcome of the migration from etcd; nil if there was none.
    package private(set) var migrationState: MigrationState?

    private let ownID: MemberID
    private let isBootstrapping: Bool
    private let isUndecided: Bool
    private let status: SharedStatus

    private static let provisionalPeersMax = 8

    /// - Parameters:
    ///   - rows: the initial members, or the member list received when joining.
    ///   - isBootstrapping: whether this is an initial member that started without data. A member with data must never
    ///     claim this, even before it has read its member table: a peer that lost its disk would conclude that the
    ///     cluster is new, and vote.
    ///   - isUndecided: whether this initial member has applied nothing, and so cannot know if the bootstrap completed.
    ///   - status: the source of the current leader.
    init(
        _ rows: [MemberRow], ownID: MemberID, isBootstrapping: Bool, isUndecided: Bool = false,
        status: SharedStatus
    ) {
        self.rows = rows
        seedMembers = isBootstrapping || isUndecided ? [] : rows
        self.ownID = ownID
        self.isBootstrapping = isBootstrapping
        self.isUndecided = isUndecided && !isBootstrapping
        self.status = status
    }

    /// Creates the directory at startup from the identity file and the opened store.
    ///
    /// - Parameter urls: the peer URLs that this process advertises.
    package convenience init(
        _ stored: StoredIdentity, beginningWith store: OpenedStore, status: SharedStatus,
        advertising urls: [String] = [], migrationState: MigrationState? = nil
    ) {
        let isInitialMember = !stored.initialMembers.isEmpty
        self.init(
            stored.initialMembers + stored.peers, ownID: stored.identity.member,
            isBootstrapping: isInitialMember && store.isBlank,
            isUndecided: isInitialMember && store.isUndecided,
            status: status)
        initialMemberCount = stored.initialMembers.count
        beganEmpty = store.isUndecided
        ownURLs = urls
        self.migrationState = migrationState
        // etcd's first election begins term 2, so a log that ends in term 1 has never had a leader.
        migratedAsSingleNode = stored.peers.count == 1 && migrationState?.outline.lastTerm ?? 0 > 1
        status.handshake.hasNoInboundPeer = !urls.isEmpty
        status.handshake.migration = migrationState?.migrationID ?? 0
        checkOwnURL()
    }

    /// Whether this process bootstraps a single-node cluster, so that no peer can say if the cluster already exists.
    package var bootstrapsSingleNode: Bool { initialMemberCount == 1 && beganEmpty }

    /// The current members, by ascending ID.
    package var members: [MemberRow] { rows }

    /// The peers to dial: current members, seed members and provisional peers.
    package var peersToDial: [MemberRow] {
        var found = rows
        for row in seedMembers where !found.contains(where: { $0.id == row.id }) {
            found.append(row)
        }
        for row in provisionalPeers {
            if let index = found.firstIndex(where: { $0.id == row.id }) {
                found[index].peerURLs += row.peerURLs
            } else {
                found.append(row)
            }
        }
        return found
    }

    package func set(_ rows: [MemberRow], removed: [MemberID]) {
        self.rows = rows
        self.removed = removed
        hasLoadedMemberTable = true
        mayHaveUnpublishedVoter = rows.contains { $0.role == .voter && $0.clientURLs.isEmpty }
        let isCurrent = rows.contains { $0.member == ownID } || removed.contains(ownID)
        seedMembers = isCurrent ? [] : seedMembers.filter { !removed.contains($0.member) }
        // Keep a provisional leader: the entry that adds it or updates its URL may not be applied yet.
        provisionalPeers.removeAll { peer in
            peer.member != status.raft.leader ?? .nobody || removed.contains(peer.member)
                || urls(of: peer.member).contains { peer.peerURLs.contains($0) }
        }
        checkOwnURL()
    }

    private func checkOwnURL() {
        let listed = urls(of: ownID)
        status.handshake.isURLUnconfirmed =
            status.handshake.hasNoInboundPeer && !listed.isEmpty
            && !listed.contains(where: ownURLs.contains)
    }

    /// Checks a peer's hello (handshake), even one with wrong IDs; returns new evidence that local data is superseded.
    package func detectSupersession(
        _ hello: PeerHello, presenting certificate: (any HostCertificate)? = nil,
        by identity: Identity
    ) -> Supersession? {
        if hello.clusterID == identity.clusterID, hello.to == ownID.rawValue {
            status.handshake.hasNoInboundPeer = false
            checkOwnURL()
        }
        guard supersession == nil, certificate?.isForMember(at: [hello.url]) ?? true else {
            return nil
        }
        supersession = Supersession(hello, to: localState(identity))
        return supersession
    }

    /// Checks a migration request; returns new evidence that the local data is superseded.
    package func detectSupersession(
        _ request: MigrationRequest, presenting certificate: (any HostCertificate)? = nil,
        by identity: Identity
    ) -> Supersession? {
        guard supersession == nil, certificate?.isForMember(at: request.peerURLs) ?? true else {
            return nil
        }
        supersession = Supersession(request, to: localState(identity))
        return supersession
    }

    private func localState(_ identity: Identity) -> Supersession.LocalState {
        // Peers can connect before the member table is loaded, and until then a grown cluster looks like a single node.
        Supersession.LocalState(
            identity: identity, members: rows, removed: removed,
            isSoleInitialMember: (initialMemberCount == 1 || migratedAsSingleNode)
                && (hasLoadedMemberTable || beganEmpty),
            beganEmpty: beganEmpty, incarnation: status.replica.incarnation,
            leadsAsSoleVoter: hasLoadedMemberTable && status.raft.leadsAsSoleVoter
                && !status.corruption.hasLocalCorruption)
    }

    /// Whether the peer's data comes from a different migration of the same etcd cluster.
    ///
    /// The incarnations would differ too, but a cluster has no incarnation until its first commit.
    package func isFromOtherMigration(_ hello: PeerHello) -> Bool {
        let own = status.handshake.migration
        let theirs = hello.history.migration
        return own != 0 && theirs != 0 && own != theirs
    }

    /// Records that the sender has taken part in consensus; if it later appears without data, it has lost its disk.
    ///
    /// Only messages that prove persisted state count: votes and append acknowledgments are sent after they are
    /// persisted, and a leader has persisted its own vote. This is called for every message, but returns at once when
    /// all voters have client URLs in the table.
    package func noteParticipation(from message: Message) {
        guard mayHaveUnpublishedVoter else { return }
        switch message.body {
        case .voteAnswer(granted: true), .append, .committed, .heartbeat: break
        case .appendAccepted(let match) where match > .zero: break
        default: return
        }
        let member = message.from
        guard !participants.contains(member), rows.contains(where: { $0.member == member }) else {
            return
        }
        participants.append(member)
    }

    /// The response to a member that starts without data (Rules.md K10); nil if this member cannot respond reliably.
    package func respond(to request: BootstrapRequest, by identity: Identity) -> BootstrapResponse?
    {
        let hasTakenPart = participants.contains(MemberID(request.memberID))
        // Respond only from a reliable table. An outdated one may omit a member, or list it as never started although
        // it ran and then lost its disk.
        let mayRespond =
            seedMembers.isEmpty && (hasLoadedMemberTable || isBootstrapping || isUndecided)
        guard mayRespond || hasTakenPart, supersession == nil else { return nil }
        var response = BootstrapResponse.empty
        response.clusterID = identity.clusterID
        response.responderID = identity.member.rawValue
        response.isBootstrapping = !hasLoadedMemberTable
        response.isUndecided = !hasLoadedMemberTable && !isBootstrapping
        response.hasParticipated = hasTakenPart
        guard hasLoadedMemberTable else { return response }
        // A new leader's member table may be stale until an entry of its own term is committed.
        response.mayBeStale =
            status.raft.leader != ownID || status.published.appliedTerm != status.raft.term
        response.members = rows.map(WireMember.init)
        response.isRemoved = request.memberID != 0 && removed.contains(MemberID(request.memberID))
        return response
    }

    /// The response to a discovery probe; nil if the local data is superseded, or the member list is not reliable yet.
    package func participantResponse(of identity: Identity, named name: String, challenge: Bytes)
        -> ParticipantResponse?
    {
        guard let known = respond(to: .empty, by: identity) else { return nil }
        return .with {
            $0.state = known.isBootstrapping ? .bootstrapping : .running
            $0.name = name
            $0.peerURLs = members.first { $0.member == identity.member }?.peerURLs ?? []
            $0.clusterID = identity.clusterID
            $0.challenge = challenge
            $0.hasNoLeader = status.raft.leader == nil
        }
    }

    /// Decides whether to admit a peer that has sent its hello.
    ///
    /// - Parameters:
    ///   - certificate: the peer's certificate; nil if certificates do not identify individual members.
    ///   - connectedFrom: the URL in the hello of the peer's open connection on the same channel, if there is one.
    package func admits(
        _ hello: PeerHello, presenting certificate: (any HostCertificate)? = nil,
        connectedFrom: String? = nil
    ) -> PeerAdmission {
        if hello.channel == .bootstrap { return .accept }
        guard supersession == nil else {
            return .refuse(
                .unknownMember, "this member has lost its cluster's data, and is stopping")
        }
        let id = hello.from.idText
        guard !isFromOtherMigration(hello) else {
            return .refuse(
                .wrongCluster,
                "member \(id) and this one have data of different migrations from etcd: the one that migrated "
                    + "older files lacks what etcd acknowledged later; move its data directory away, and let it rejoin"
            )
        }
        guard status.replica.isSameIncarnation(hello.history.incarnation) else {
            return .refuse(
                .wrongCluster,
                "member \(id) has data of another cluster incarnation with the same cluster ID: one of the two "
                    + "clusters was bootstrapped again; see \"Split brain\" in Troubleshooting.md")
        }
        if let text = removalText(of: hello.sender) { return .refuse(.removedMember, text) }
        let known = urls(of: hello.sender)
        let check = CloneCheck(
            listedURLs: known, connectedFrom: connectedFrom,
            isOnlyOtherVoter: status.raft.leader == nil && isOnlyOtherVoter(hello.sender))
        if let text = check.refusal(of: hello) { return .refuse(.unknownMember, text) }
        let hasNewURL = !known.contains(hello.url) && isCredible(hello)
        let urls = hasNewURL ? known + [hello.url] : known
        guard !urls.isEmpty else {
            return .refuse(
                .unknownMember, "no member \(id) is known here; was it added to this cluster?")
        }
        if let certificate, !certificate.isForMember(at: urls) {
            return .refuse(
                .notAllowed,
                "its certificate is for none of the hosts at which others reach member \(id): "
                    + urls.joined(separator: ", "))
        }
        if let text = releaseRefusal(ofVersion: hello.newestVersion) {
            return .refuse(.versionMismatch, "member \(id) runs a release that \(text)")
        }
        if hasNewURL { addProvisionalPeer(hello) }
        return .accept
    }

    /// What is wrong with a release that speaks at most this protocol version; nil if it can be a member.
    private func releaseRefusal(ofVersion version: UInt16) -> String? {
        let format = status.published.format
        if PeerFrame.newestFormat(ofVersion: version) < format {
            return
                "cannot read this cluster's format \(format): upgrade it, or lower the format with "
                + "\"martlet format\""
        }
        if version < PeerFrame.encryptsBackups, status.settings.requiresKey {
            return "would write plain backups: upgrade it, or run \"martlet backup encrypt --off\""
        }
        if version < PeerFrame.listsKeys, status.settings.listsKeys {
            return "would let applications and removed hosts administer the cluster: upgrade it"
        }
        return nil
    }

    /// The refusal message if the hello is from a removed member, even if it is addressed to another member; else nil.
    package func removalRefusal(of hello: PeerHello) -> String? {
        guard hello.channel != .bootstrap,
            status.replica.isSameIncarnation(hello.history.incarnation),
            !isFromOtherMigration(hello)
        else { return nil }
        return removalText(of: hello.sender)
    }

    private func removalText(of member: MemberID) -> String? {
        removed.contains(member)
            ? "member \(member.idText) was removed from the cluster; its ID cannot be reused" : nil
    }

    /// Whether a process may replace member `id`: false if its certificate is for none of that member's hosts.
    package func mayReplace(_ id: MemberID, presenting certificate: (any HostCertificate)?) -> Bool
    {
        guard let row = members.first(where: { $0.member == id }) else { return true }
        return certificate?.isForMember(at: row.peerURLs) ?? true
    }

    private func urls(of member: MemberID) -> [String] {
        (rows + seedMembers).filter { $0.member == member }.flatMap(\.peerURLs)
    }

    /// Whether a peer with an unknown ID or URL may have been added or moved while this member was offline.
    ///
    /// No such peer is trusted while another member is known to lead, because that leader will replicate the change.
    /// Otherwise the peer must meet two conditions:
    /// - Its log is recent enough that this member would vote for it. This excludes a stale clone (a copy) of a moved
    ///   member, which would vote without the entries that the real member acknowledged.
    /// - It knows the incarnation, which only members' data contains. A certificate is not enough: it proves that the
    ///   peer owns the host that it names, not that it is a member.
    ///
    /// There are two exceptions:
    /// - The only other voter may have a lagging log. With two voters this member has every committed entry, so no
    ///   clone can undo one. Otherwise a wrong URL would cut that voter off permanently: correcting it needs its vote.
    /// - This member may not know the incarnation: it has no data, a database page is unreadable, or no leader has
    ///   generated one since an upgrade. It then admits only the log channel (Raft messages). An unknown ID may have
    ///   any log, but a known ID at a new URL still needs a recent one, because it may be a stale clone.
    private func isCredible(_ hello: PeerHello) -> Bool {
        let leader = status.raft.leader
        let incarnation = status.replica.incarnation
        guard leader == nil || leader == hello.sender, !hello.url.isEmpty else { return false }
        let isUpToDate =
            hello.history.last.isAtLeastAsUpToDate(as: status.raft.last)
            || isOnlyOtherVoter(hello.sender)
        guard incarnation != 0 else {
            return hello.channel == .log && (isUpToDate || urls(of: hello.sender).isEmpty)
        }
        return incarnation == hello.history.incarnation && isUpToDate
    }

    private func isOnlyOtherVoter(_ member: MemberID) -> Bool {
        let voters = rows.filter { $0.role == .voter }.map(\.member)
        return hasLoadedMemberTable && voters.count == 2 && voters.contains(ownID)
            && voters.contains(member)
    }

    /// Records the URL at which to reach a peer that was admitted with an unknown ID or URL.
    private func addProvisionalPeer(_ hello: PeerHello) {
        provisionalPeers.removeAll { $0.id == hello.from }
        if provisionalPeers.count == Self.provisionalPeersMax { provisionalPeers.removeFirst() }
        provisionalPeers.append(
            MemberRow(
                id: hello.from, name: hello.name, peerURLs: [hello.url], clientURLs: [],
                role: .voter))
    }

    /// Whether a connected peer advertises a URL that this member does not dial.
    package func hasUnknownURL(_ hello: PeerHello) -> Bool {
        guard !hello.url.isEmpty, !removed.contains(hello.sender) else { return false }
        let provisionalURLs = provisionalPeers.filter { $0.id == hello.from }.flatMap(\.peerURLs)
        return !(urls(of: hello.sender) + provisionalURLs).contains(hello.url)
    }

    package func isProvisionalPeer(_ member: MemberID) -> Bool {
        return provisionalPeers.contains { $0.member == member }
    }
}

/// The certificate that a peer presented when it connected.
package protocol HostCertificate {
    /// Whether the certificate is valid for a host name or an IP address.
    func isFor(_ host: String) -> Bool
}

extension HostCertificate {
    /// Whether the certificate is valid for the host of any of these peer URLs.
    package func isForMember(at urls: [String]) -> Bool {
        urls.contains { EndpointURL(valid: $0).map { isFor($0.certificateHost) } ?? false }
    }
}

extension PeerHistory {
    /// Summarizes the local data for the hello that is sent to peers.
    package init(_ status: SharedStatus) {
        let last = status.raft.last
        self.init(
            incarnation: status.replica.incarnation, lastTerm: last.term.rawValue,
            lastIndex: last.index.rawValue)
        hasNoInboundPeer = status.handshake.hasNoInboundPeer
        isURLUnconfirmed = status.handshake.isURLUnconfirmed
        migration = status.handshake.migration
    }

    fileprivate var last: EntryID { EntryID(term: Term(lastTerm), index: LogIndex(lastIndex)) }
}
