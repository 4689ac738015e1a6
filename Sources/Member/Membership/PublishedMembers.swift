// PublishedMembers.swift: the member table as of the last published state, and what is known about each peer.
// Belongs here: storing that. Never here: acting on it (MemberTracker.swift), the set of voters (Raft).
// Source: Rules.md K5, K6, K9.

internal import Etcd
internal import Raft
internal import Storage

/// The published member table, and the state of the connections to the peers.
struct PublishedMembers {
    /// The Raft message connections to one peer; exists only while at least one is open.
    private struct Contact {
        let member: MemberID
        /// The number of open connections; each side dials one, and a hung connection may briefly outlive its
        /// replacement.
        var connections: Int
        /// When the first connection opened, or when one last broke.
        var since: Tick
        /// The newest storage format that the peer accepts; reset to nil whenever a connection opens or breaks.
        var format: StoreFormat?
    }

    /// This member's ID; `own` is the row that the table should have for it.
    private let id: MemberID
    private let own: MemberRow
    /// The published members; valid only while `isKnown`.
    private(set) var rows: [MemberRow] = []
    private(set) var isKnown = false
    /// The desired cluster size.
    private(set) var declared = DeclaredMembers.anyNumber
    var voteRecord = VoteRecord()
    /// Whether the table has an outdated name or outdated URLs for this member.
    private var isOwnRowStale = false
    /// Whether this member has been the only one since its start, and has not been listed at its own peer URLs yet.
    ///
    /// It never becomes true again, so an operator can still announce a move with `member update`.
    private(set) var correctsPeerURLs: Bool
    /// Whether a request to write this member's name and URLs to the table ("publishing" its row) is in flight.
    private var isPublishing = false
    /// Whether `update` has already reported this member's removal.
    private var isRemoved = false
    /// The connected peers; followers track them too, because they may become the leader.
    private var contacts: [Contact] = []
    /// The peers that have already been reported as belonging to another cluster incarnation.
    private var otherIncarnationMembers: [MemberID] = []
    /// The index that a learner must reach to be promoted, and when it was sampled.
    private var promotionMark: (index: LogIndex, taken: Tick) = (.zero, Tick(milliseconds: 0))

    init(of id: MemberID, publishing own: MemberRow, correctsPeerURLs: Bool = false) {
        self.id = id
        self.own = own
        self.correctsPeerURLs = correctsPeerURLs
    }

    /// A URL that other hosts cannot use never replaces one that they can, which `member update` may have set.
    private static func improves(_ configured: [String], on listed: [String]) -> Bool {
        func isLocal(_ text: String) -> Bool {
            EndpointURL(valid: text).map { $0.isLoopback || ["0.0.0.0", "::"].contains($0.host) }
                ?? true
        }
        return !listed.contains(where: configured.contains)
            && (!configured.allSatisfy(isLocal) || listed.allSatisfy(isLocal))
    }

    // MARK: the member table

    /// The promotions and removals that automatic membership calls for.
    var desiredMembership: DesiredMembership {
        DesiredMembership(members: rows, declared: declared)
    }

    /// Stores the newly published table; returns true the first time that it shows this member as removed.
    mutating func update(
        _ rows: [MemberRow], removed: [MemberID], declared: DeclaredMembers
    ) -> Bool {
        self.rows = rows
        self.declared = declared
        isKnown = true
        if rows.map(\.member) != [id] || !Self.improves(own.peerURLs, on: rows[0].peerURLs) {
            correctsPeerURLs = false
        }
        isOwnRowStale =
            correctsPeerURLs || rows.contains { $0.member == id && !$0.isPublished(as: own) }
        guard !isRemoved, removed.contains(id) else { return false }
        isRemoved = true
        return true
    }

    /// Whether `newer` changes this member's peer URLs.
    func hasMoved(in newer: [MemberRow]) -> Bool {
        guard let before = rows.first(where: { $0.member == id }) else { return false }
        return newer.contains { $0.member == id && $0.peerURLs != before.peerURLs }
    }

    /// Whether `newer` is the first table in which another member has started.
    func gainsFirstPeer(in newer: [MemberRow]) -> Bool {
        func isStartedPeer(_ row: MemberRow) -> Bool { row.member != id && !row.clientURLs.isEmpty }
        return isKnown && !rows.contains(where: isStartedPeer)
            && newer.contains(where: isStartedPeer)
    }

    /// Marks the table as unreadable.
    mutating func invalidate() { isKnown = false }

    /// Returns true if this member's row needs publishing, and marks that as in flight until `endPublishing`.
    mutating func beginPublishing() -> Bool {
        guard isKnown, isOwnRowStale, !isPublishing else { return false }
        isPublishing = true
        return true
    }

    /// Finishes the attempt to publish; it is repeated if the row is still stale.
    mutating func endPublishing() { isPublishing = false }

    // MARK: peers

    mutating func connected(_ member: MemberID, now: Tick) {
        if let index = contacts.firstIndex(where: { $0.member == member }) {
            contacts[index].connections += 1
            contacts[index].format = nil
        } else {
            contacts.append(Contact(member: member, connections: 1, since: now))
        }
    }

    mutating func disconnected(_ member: MemberID, now: Tick) {
        guard let index = contacts.firstIndex(where: { $0.member == member }) else { return }
        contacts[index].connections -= 1
        contacts[index].since = now
        contacts[index].format = nil
        if contacts[index].connections == 0 { contacts.remove(at: index) }
    }

    mutating func note(_ format: StoreFormat, of member: MemberID) {
        guard let index = contacts.firstIndex(where: { $0.member == member }) else { return }
        contacts[index].format = format
    }

    /// The newest format that a member accepts; nil if that is not known.
    func format(of member: MemberID) -> StoreFormat? {
        contacts.first { $0.member == member }?.format
    }

    func contact(with member: MemberID, isResponsive: Bool, now: Tick) -> ClusterView.Contact {
        guard let contact = contacts.first(where: { $0.member == member }) else { return .none }
        guard isResponsive else { return .unresponsive }
        return now.since(contact.since) >= ClusterView.steadyMilliseconds ? .steady : .recent
    }

    /// Records a peer from another cluster incarnation; returns true the first time.
    mutating func note(otherIncarnation member: MemberID) -> Bool {
        guard !otherIncarnationMembers.contains(member) else { return false }
        otherIncarnationMembers.append(member)
        return true
    }

    /// Returns the index that a learner must reach to be promoted.
    ///
    /// It is a commit index sampled a moment ago, because under load a learner always trails the newest one.
    ///
    /// - Parameter age: how long a sampled commit index stays in use, in milliseconds.
    mutating func promotionMark(commit: LogIndex, now: Tick, age: UInt64) -> LogIndex {
        if now.since(promotionMark.taken) >= age { promotionMark = (commit, now) }
        return promotionMark.index
    }
}
