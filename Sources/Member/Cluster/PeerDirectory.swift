// PeerDirectory.swift: who belongs to the cluster, as far as this member knows.
// Belongs here: admission. Never here: connections (PeerNetwork.swift), the table itself (Storage).
// Source: Rules.md K5: an id that was removed never comes back. A member that was away may meet one that the
// others added meanwhile and that leads now: etcd takes whoever knows the cluster's id and was not removed, too.
// A member that joins repeats the log from its beginning: until its own addition its tables are those of a time before
// it, and who told it of the cluster knew better.

package import Calls
package import Etcd
package import Raft
package import Storage

/// The members that may connect to this one; confined to the loop of their connections.
package final class PeerDirectory {
    private var rows: [MemberRow]
    /// Whom this member was told of when it joined, as long as its tables are older than that.
    private var seedMembers: [MemberRow]
    private var removed: [UInt64] = []
    /// The database has named the members; before, they are whom this member was told of.
    private var isKnown = false

    /// Members that this one does not know yet, or not at that URL, admitted while it heard of no other leader.
    private var provisionalPeers: [MemberRow] = []

    /// Members that took part in the agreement since this process began; at most the members known.
    private var participants: [UInt64] = []
    /// Whether there may be a founder that has not published its client URLs: until then only `participants` tells
    /// whether it took part.
    private var awaitsInitialMembers = true

    /// Why this member must not go on; once set, nobody is admitted or answered.
    private var supersession: Supersession?
    /// The peer URLs that this process advertises; empty if they are not to be checked.
    private var ownURLs: [String] = []
    /// With how many members, itself included, this one bootstrapped its cluster; 0 if it did not.
    package private(set) var initialMemberCount = 0
    private var beganEmpty = false
    /// Whether it migrated as the only member, from a server that had run; a restore that never ran is deliberate.
    private var migratedAsSingleNode = false
    /// What this member agreed on when its cluster came from etcd.
    package private(set) var migrationState: MigrationState?

    private let ownID: UInt64
    private let isBootstrapping: Bool
    private let isUndecided: Bool
    private let status: SharedStatus

    private static let provisionalPeersMax = 8

    /// - Parameters:
    ///   - rows: whom this member founds the cluster with, or was told of when it joined.
    ///   - ownID: this member.
    ///   - isBootstrapping: this member founds the cluster with these, and began without anything. One that began
    ///     with data must not say so, not even in the moments before its own tables have told it the members:
    ///     whoever lost its disk would take its word for that of a new cluster, and vote.
    ///   - isUndecided: this founder began with as little as `OpenedStore.isUndecided` means.
    ///   - status: tells who leads.
    init(
        _ rows: [MemberRow], ownID: UInt64, isBootstrapping: Bool, isUndecided: Bool = false,
        status: SharedStatus
    ) {
        self.rows = rows
        seedMembers = isBootstrapping || isUndecided ? [] : rows
        self.ownID = ownID
        self.isBootstrapping = isBootstrapping
        self.isUndecided = isUndecided && !isBootstrapping
        self.status = status
    }

    /// What a member knows at its start, by the two halves of its directory.
    ///
    /// - Parameters:
    ///   - urls: the peer URLs that this process advertises.
    ///   - migrationState: what it agreed on when its cluster came from etcd.
    package convenience init(
        _ stored: StoredIdentity, beginningWith store: OpenedStore, status: SharedStatus,
        advertising urls: [String] = [], migrationState: MigrationState? = nil
    ) {
        let isInitialMember = !stored.initialMembers.isEmpty
        self.init(
            stored.initialMembers + stored.peers, ownID: stored.identity.memberID,
            isBootstrapping: isInitialMember && store.isBlank, isUndecided: isInitialMember && store.isUndecided,
            status: status)
        (initialMemberCount, beganEmpty) = (stored.initialMembers.count, store.isUndecided)
        (ownURLs, self.migrationState) = (urls, migrationState)
        migratedAsSingleNode = stored.peers.count == 1 && migrationState?.outline.lastTerm ?? 0 > 1
        status.isUnreached = !urls.isEmpty
        status.migration = migrationState?.migration ?? 0
        checkOwnURL()
    }

    /// Whether this process bootstraps a cluster as its only member, with nobody to ask whether there is one already.
    package var bootstrapsSingleNode: Bool { initialMemberCount == 1 && beganEmpty }

    /// The members now, by ascending id.
    package var members: [MemberRow] { rows }

    /// Whom this member connects to: the members it knows, and those that it was only told of or only met.
    package var reachable: [MemberRow] {
        var found = rows
        for row in seedMembers where !found.contains(where: { $0.id == row.id }) { found.append(row) }
        for row in provisionalPeers {
            if let index = found.firstIndex(where: { $0.id == row.id }) {
                found[index].peerURLs += row.peerURLs
            } else {
                found.append(row)
            }
        }
        return found
    }

    package func set(_ rows: [MemberRow], removed: [UInt64]) {
        self.rows = rows
        self.removed = removed
        isKnown = true
        awaitsInitialMembers = rows.contains { $0.role == .voter && $0.clientURLs.isEmpty }
        let isCurrent = rows.contains { $0.id == ownID } || removed.contains(ownID)
        seedMembers = isCurrent ? [] : seedMembers.filter { !removed.contains($0.id) }
        // The leader's own addition, or its move, may be still to come.
        provisionalPeers.removeAll { peer in
            peer.id != status.leader || removed.contains(peer.id)
                || urls(of: peer.id).contains { peer.peerURLs.contains($0) }
        }
        checkOwnURL()
    }

    private func checkOwnURL() {
        let listed = urls(of: ownID)
        status.isURLUnconfirmed =
            status.isUnreached && !listed.isEmpty && !listed.contains(where: ownURLs.contains)
    }

    /// Takes the hello of any member that connects, before its ids are checked; returns new evidence against this one.
    package func detectSupersession(
        _ hello: PeerHello, presenting certificate: (any HostCertificate)? = nil, by identity: Identity
    ) -> Supersession? {
        if hello.clusterID == identity.clusterID, hello.to == ownID {
            status.isUnreached = false
            checkOwnURL()
        }
        guard supersession == nil, certificate?.isForMember(at: [hello.url]) ?? true else {
            return nil
        }
        supersession = Supersession(hello, to: localState(identity))
        return supersession
    }

    /// The same for the request of a member that waits to migrate etcd's data.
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
        Supersession.LocalState(
            identity: identity, members: rows, removed: removed,
            isSoleInitialMember: initialMemberCount == 1 || migratedAsSingleNode, beganEmpty: beganEmpty,
            incarnation: status.incarnation,
            leadsAsSoleVoter: isKnown && status.readsLocally && !status.hasLocalCorruption)
    }

    /// Whether a member's data comes from another migration of the same etcd cluster than this one's.
    ///
    /// Incarnations tell the two apart as well, but only from the first commit on.
    package func isFromOtherMigration(_ hello: PeerHello) -> Bool {
        let (own, theirs) = (status.migration, hello.history.migration)
        return own != 0 && theirs != 0 && own != theirs
    }

    /// Notes who takes part in the agreement, for whoever did can't be without data unless it lost its disk.
    ///
    /// A vote and the word that entries were accepted leave once they are on the disk, and a leader speaks once its own
    /// vote is. Called for every message; it only reads a flag once all initial members have published their URLs.
    package func note(_ message: Message) {
        guard awaitsInitialMembers else { return }
        switch message.body {
        case .voteAnswer(granted: true), .append, .committed, .heartbeat: break
        case .appendAccepted(let match) where match > .zero: break
        default: return
        }
        let member = message.from.rawValue
        guard !participants.contains(member), rows.contains(where: { $0.id == member }) else {
            return
        }
        participants.append(member)
    }

    /// What this member tells one that starts without data (K10); nil if it knows nothing itself.
    package func respond(to request: BootstrapRequest, by identity: Identity) -> BootstrapResponse? {
        let hasTakenPart = participants.contains(request.memberID)
        // A table of the past may lack a member, or have one as not started that has since lost its disk.
        let mayRespond = seedMembers.isEmpty && (isKnown || isBootstrapping || isUndecided)
        guard mayRespond || hasTakenPart, supersession == nil else { return nil }
        var response = BootstrapResponse.empty
        response.clusterID = identity.clusterID
        response.responderID = identity.memberID
        response.isBootstrapping = !isKnown
        response.isUndecided = !isKnown && !isBootstrapping
        response.hasParticipated = hasTakenPart
        guard isKnown else { return response }
        // A new leader's table may be of the past, too, until an entry of its own term is committed.
        response.mayBeStale = status.leader != ownID || status.appliedTerm != status.term
        response.members = rows.map(WireMember.init)
        response.isRemoved = request.memberID != 0 && removed.contains(request.memberID)
        return response
    }

    /// What this member tells one that looks for a cluster; nil as long as it knows no more than what it was told
    /// itself.
    package func participantResponse(of identity: Identity, named name: String, challenge: Bytes)
        -> ParticipantResponse?
    {
        guard let known = respond(to: .empty, by: identity) else { return nil }
        return .with {
            $0.state = known.isBootstrapping ? .bootstrapping : .running
            $0.name = name
            $0.peerURLs = members.first { $0.id == identity.memberID }?.peerURLs ?? []
            $0.clusterID = identity.clusterID
            $0.challenge = challenge
            $0.hasNoLeader = status.leader == 0
        }
    }

    /// Whether a member that introduces itself may stay.
    ///
    /// - Parameters:
    ///   - certificate: what it showed; nil where certificates don't tell members apart.
    ///   - connectedFrom: the URL in the hello of its open connection on the same channel, if there is one.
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
        guard status.isSameIncarnation(hello.history.incarnation) else {
            return .refuse(
                .wrongCluster,
                "member \(id) has data of another cluster incarnation with the same cluster ID: one of the two "
                    + "clusters was bootstrapped again; see \"Split brain\" in Troubleshooting.md")
        }
        if let text = removalText(of: hello.from) { return .refuse(.removedMember, text) }
        let known = urls(of: hello.from)
        let check = CloneCheck(
            listedURLs: known, connectedFrom: connectedFrom,
            isOnlyOtherVoter: status.leader == 0 && isOnlyOtherVoter(hello.from))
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
        guard PeerFrame.newestFormat(ofVersion: hello.newestVersion) >= status.format else {
            return .refuse(
                .versionMismatch,
                "member \(id) runs a release that cannot read this cluster's format \(status.format): upgrade it, "
                    + "or lower the format with \"martlet format\"")
        }
        if hasNewURL { addProvisionalPeer(hello) }
        return .accept
    }

    /// What to tell a member that was removed, whomever it wants to speak to; nil if it was not, as far as is known.
    package func removal(of hello: PeerHello) -> String? {
        guard hello.channel != .bootstrap, status.isSameIncarnation(hello.history.incarnation),
            !isFromOtherMigration(hello)
        else { return nil }
        return removalText(of: hello.from)
    }

    private func removalText(of member: UInt64) -> String? {
        removed.contains(member)
            ? "member \(member.idText) was removed from the cluster; its ID cannot be reused" : nil
    }

    /// Whether a machine that asks for a member's place showed that member's certificate.
    package func isMember(_ id: UInt64, presenting certificate: (any HostCertificate)?) -> Bool {
        guard let certificate, let row = members.first(where: { $0.id == id }) else { return true }
        return certificate.isForMember(at: row.peerURLs)
    }

    /// Where a member is known to be.
    private func urls(of member: UInt64) -> [String] {
        (rows + seedMembers).filter { $0.id == member }.flatMap(\.peerURLs)
    }

    /// Whether one that is not known, or at another URL, may have been added or moved while this member was away.
    ///
    /// Not while a member that is known leads: that one will tell who belongs to the cluster. Whoever tells news has a
    /// log that this one would vote for, unlike the old copy of a member that moved. Such a copy must get no message:
    /// it would vote, and has forgotten what it acknowledged. And whoever tells news knows the incarnation, which is in
    /// every member's data and nowhere else: a certificate for the host that somebody names himself shows no more than
    /// that he owns it.
    ///
    /// Where two vote, this member has all that was committed, and no copy of the other one can undo it: there a log
    /// that is behind will do. With a wrong URL in the table the other one would else be cut off for good, for without
    /// it nobody can correct that.
    ///
    /// Without data of its own, or with a page of it that can't be read, this member knows no incarnation, and in the
    /// midst of an upgrade nobody may: the first leader that has the new release draws it. Then one that is not known
    /// may send the log, whatever it says of its own, and that is all that this member needs. Requests and questions
    /// for pages it takes from nobody. One that is known at another URL shows its log in any case: it may be the old
    /// copy.
    private func isCredible(_ hello: PeerHello) -> Bool {
        let leader = status.leader
        let incarnation = status.incarnation
        guard leader == 0 || leader == hello.from, !hello.url.isEmpty else { return false }
        let isUpToDate =
            hello.history.last.isAtLeastAsUpToDate(as: status.last) || isOnlyOtherVoter(hello.from)
        guard incarnation != 0 else {
            return hello.channel == .log && (isUpToDate || urls(of: hello.from).isEmpty)
        }
        return incarnation == hello.history.incarnation && isUpToDate
    }

    /// Whether this member and one other are all that vote.
    private func isOnlyOtherVoter(_ member: UInt64) -> Bool {
        let voters = rows.filter { $0.role == .voter }.map(\.id)
        return isKnown && voters.count == 2 && voters.contains(ownID) && voters.contains(member)
    }

    /// Notes where to answer one that was admitted.
    private func addProvisionalPeer(_ hello: PeerHello) {
        provisionalPeers.removeAll { $0.id == hello.from }
        if provisionalPeers.count == Self.provisionalPeersMax { provisionalPeers.removeFirst() }
        provisionalPeers.append(
            MemberRow(
                id: hello.from, name: hello.name, peerURLs: [hello.url], clientURLs: [],
                role: .voter))
    }

    /// Whether a member that connected names a URL at which this one does not look for it.
    package func hasUnknownURL(_ hello: PeerHello) -> Bool {
        guard !hello.url.isEmpty, !removed.contains(hello.from) else { return false }
        let provisionalURLs = provisionalPeers.filter { $0.id == hello.from }.flatMap(\.peerURLs)
        return !(urls(of: hello.from) + provisionalURLs).contains(hello.url)
    }

    /// Whether one that was admitted is not among the members known, or not at that URL.
    package func isProvisionalPeer(_ member: UInt64) -> Bool {
        return provisionalPeers.contains { $0.id == member }
    }
}

/// What a member showed when it connected.
package protocol HostCertificate {
    /// Whether it is for a host name or an IP address.
    func isFor(_ host: String) -> Bool
}

extension HostCertificate {
    /// Whether it is for a host of these peer URLs.
    package func isForMember(at urls: [String]) -> Bool {
        urls.contains { EndpointURL(valid: $0).map { isFor($0.certificateHost) } ?? false }
    }
}

extension PeerHistory {
    /// What other members are told of this one's data.
    package init(_ status: SharedStatus) {
        let last = status.last
        self.init(
            incarnation: status.incarnation, lastTerm: last.term.rawValue,
            lastIndex: last.index.rawValue)
        (hasNoInboundPeer, isURLUnconfirmed) = (status.isUnreached, status.isURLUnconfirmed)
        migration = status.migration
    }

    fileprivate var last: EntryID { EntryID(term: Term(lastTerm), index: LogIndex(lastIndex)) }
}
