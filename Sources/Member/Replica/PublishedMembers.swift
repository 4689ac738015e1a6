// PublishedMembers.swift: the members in the published table, and what this member knows about the others.
// Belongs here: storing that. Never here: acting on it (Replica+Membership.swift), the set of voters (Raft).
// Source: Rules.md K5, K6, K9.

internal import Raft
internal import Storage

/// The members as published, and the connections with them.
struct PublishedMembers {
    /// The connections for messages between this member and another; there is one at least.
    private struct Contact {
        let member: UInt64
        /// Each of the two makes one; one that hangs may outlive its successor for a while.
        var connections: Int
        /// When the first was made, or the last one broke.
        var since: Tick
        /// The newest format that it accepts; nil until it says so after a change of its connections.
        var format: StoreFormat?
    }

    /// This member's id, and how it has to stand in the table.
    private let id: UInt64
    private let own: MemberRow
    /// The members as published; meaningless where they are not known.
    private(set) var rows: [MemberRow] = []
    private(set) var isKnown = false
    /// How many there are to be.
    private(set) var declared = DeclaredMembers.anyNumber
    /// The table has another name or other URLs of this member.
    private var isOwnRowStale = false
    /// This member's name and URLs are on their way into the table.
    private var isPublishing = false
    /// This member is none any more, and has been told so.
    private var isRemoved = false
    /// Whoever leads: the next leader may be this member.
    private var contacts: [Contact] = []
    /// The members that were told of because their cluster was begun anew.
    private var otherIncarnationMembers: [MemberID] = []
    /// What a learner must have to become a voter.
    private var promotionMark: (index: LogIndex, taken: Tick) = (.zero, Tick(milliseconds: 0))

    init(of id: UInt64, publishing own: MemberRow) {
        (self.id, self.own) = (id, own)
    }

    // MARK: the table

    /// Who is to vote, and who to leave, where members organise themselves.
    var desiredMembership: DesiredMembership { DesiredMembership(members: rows, declared: declared) }

    /// Takes the table as it is published now; true if this member is found to be removed, once.
    mutating func update(
        _ rows: [MemberRow], removed: [UInt64], declared: DeclaredMembers
    ) -> Bool {
        (self.rows, self.declared) = (rows, declared)
        isKnown = true
        isOwnRowStale = rows.contains { $0.id == id && !$0.isPublished(as: own) }
        guard !isRemoved, removed.contains(id) else { return false }
        isRemoved = true
        return true
    }

    /// Whether a newer table gives this member other peer URLs than the present one.
    func hasMoved(in newer: [MemberRow]) -> Bool {
        guard let before = rows.first(where: { $0.id == id }) else { return false }
        return newer.contains { $0.id == id && $0.peerURLs != before.peerURLs }
    }

    /// The table can't be read.
    mutating func invalidate() { isKnown = false }

    /// Whether this member has to be written down anew; then it is on its way until `endPublishing`.
    mutating func beginPublishing() -> Bool {
        guard isKnown, isOwnRowStale, !isPublishing else { return false }
        isPublishing = true
        return true
    }

    /// What came of that is known; if nothing did it is tried again.
    mutating func endPublishing() { isPublishing = false }

    // MARK: the others

    /// A connection with a member stands.
    mutating func connected(_ member: UInt64, now: Tick) {
        if let index = contacts.firstIndex(where: { $0.member == member }) {
            contacts[index].connections += 1
            contacts[index].format = nil
        } else {
            contacts.append(Contact(member: member, connections: 1, since: now))
        }
    }

    /// A connection with a member broke.
    mutating func disconnected(_ member: UInt64, now: Tick) {
        guard let index = contacts.firstIndex(where: { $0.member == member }) else { return }
        contacts[index].connections -= 1
        contacts[index].since = now
        contacts[index].format = nil
        if contacts[index].connections == 0 { contacts.remove(at: index) }
    }

    /// Notes the newest format that a member accepts.
    mutating func note(_ format: StoreFormat, of member: UInt64) {
        guard let index = contacts.firstIndex(where: { $0.member == member }) else { return }
        contacts[index].format = format
    }

    /// The newest format that a member accepts; nil if that is not known.
    func format(of member: UInt64) -> StoreFormat? {
        contacts.first { $0.member == member }?.format
    }

    /// How a member is connected.
    ///
    /// - Parameter isResponsive: whether it answers this leader.
    func contact(with member: UInt64, isResponsive: Bool, now: Tick) -> ClusterView.Contact {
        guard let contact = contacts.first(where: { $0.member == member }) else { return .none }
        guard isResponsive else { return .unresponsive }
        return now.since(contact.since) >= ClusterView.steadyMilliseconds ? .steady : .recent
    }

    /// Notes a member whose data has another beginning; true the first time.
    mutating func note(otherIncarnation member: MemberID) -> Bool {
        guard !otherIncarnationMembers.contains(member) else { return false }
        otherIncarnationMembers.append(member)
        return true
    }

    /// What a learner must have to become a voter: committed a while ago, for nobody has the newest.
    ///
    /// - Parameter age: how old it is at most, in milliseconds.
    mutating func promotionMark(commit: LogIndex, now: Tick, age: UInt64) -> LogIndex {
        if now.since(promotionMark.taken) >= age { promotionMark = (commit, now) }
        return promotionMark.index
    }
}
