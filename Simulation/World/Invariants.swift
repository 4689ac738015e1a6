// Invariants.swift: the safety properties checked after every turn of a member, across all members and restarts.
// Belongs here: safety of committed entries and of pages. Elsewhere: Invariants+Log.swift, Invariants+Elections.swift,
// Invariants+Bounds.swift, Invariants+Hashes.swift. Never here: client-visible behavior (Checkers/).
// Source: Raft paper figure 3; Architecture.md, "Invariants", 1, 2 and 5.

import Raft
import Storage

@testable import Etcd
@testable import Member

/// Checks the invariants of all members; the first violation ends the run.
final class Invariants {
    /// What one member has promised its peers (votes and acknowledgments), and its state at the previous check.
    ///
    /// A restart keeps `member`, `votes` and `acknowledged`, and resets all other fields.
    struct Record {
        var member: UInt64 = 0
        /// The member's votes, newest last.
        var votes: [(term: UInt64, candidate: UInt64)] = []
        /// The highest index that the member acknowledged as durable, and the term of that acknowledgment.
        var acknowledged: (term: UInt64, index: UInt64) = (0, 0)
        /// The member's latest term as leader, and its commit index when it was first seen leading (`from`).
        ///
        /// `membership` is the leader's membership at the previous check, and `since` is that membership's log index.
        var leading: (term: UInt64, from: UInt64, membership: Membership?, since: LogIndex) =
            (0, 0, nil, .zero)
        /// The membership at the time the member was last seen campaigning.
        var campaignMembership: Membership?
        /// The newest membership change in the member's log, if it was still in memory when first seen.
        var change: EntryID?
        /// The member's term at the previous check.
        var term: UInt64 = 0
        var commit: UInt64 = 0
        var applied: UInt64 = 0
        var authRevision: UInt64 = 0
        /// The last log entry at the previous check.
        var end = EntryID.zero
        var checked: UInt64 = 0
        /// The log index at which the pages were last checked.
        var pages: UInt64 = 0
    }

    struct CommittedHash {
        let hash: UInt64
        let machine: Int
    }

    unowned(unsafe) let world: World
    var records: [Record] = []
    /// The leader of each term; never iterated, because dictionary order would break determinism.
    private var leaders: [UInt64: UInt64] = [:]
    /// The hashes of committed entries, by log index.
    private(set) var entries: [CommittedHash?] = []
    private var pages: [CommittedHash?] = []
    /// The highest index known to be committed.
    private(set) var newest: UInt64 = 0
    /// The highest index committed in each term, in order of observation.
    private(set) var commitsByTerm: [(term: UInt64, index: UInt64)] = []
    var known = KnownEntries()
    var timeouts = TimeoutSample()
    /// The highest committed index when each read index request was sent; never iterated, for determinism.
    private var commitAtReadRequest: [ReadContext: UInt64] = [:]

    init(world: World) {
        self.world = world
    }

    // MARK: events

    /// Checks that a process that has just opened its store kept its term and its acknowledged entries.
    func started(_ process: MemberProcess) {
        let machine = process.node.machine
        let member = process.node.identity.member.rawValue
        while records.count <= machine { records.append(Record()) }
        if records[machine].member != member { records[machine] = Record(member: member) }
        records[machine].term = 0
        records[machine].leading = (0, 0, nil, .zero)
        records[machine].campaignMembership = nil
        records[machine].change = nil
        records[machine].commit = 0
        records[machine].applied = 0
        records[machine].authRevision = 0
        records[machine].end = .zero
        records[machine].checked = 0
        records[machine].pages = 0
        if process.store.log.wasBoundWrong {
            world.fail("log bound", "\(process.node.name) wrote frames beyond its log's bound")
        }
        let corruptFiles = process.node.disk.corruptFiles
        if !corruptFiles.contains(where: { $0.contains("/db") }) { checkFile(process) }
        // Skip a member whose log is corrupt, because votes and acknowledgments are persisted only there. Also skip an
        // initial member without data: it takes no part in Raft until its peers confirm it. If that member lost its
        // disk, its earlier votes and acknowledgments stay in `records` for later checks.
        guard !corruptFiles.contains(where: { $0.contains("/log/") }),
            !process.settings.isUnconfirmedInitialMember
        else { return }
        let record = records[machine]
        let node = process.replica.node
        if node.term.rawValue < record.votes.last?.term ?? 0
            || node.term.rawValue < record.acknowledged.term
        {
            world.fail(
                "term forgotten",
                "\(process.node.name) restarted in term \(node.term.rawValue) after acting in a later one"
            )
        }
        let kept = max(node.last.index.rawValue, process.store.pages.checkpointState.index)
        if record.acknowledged.term == node.term.rawValue, kept < record.acknowledged.index {
            world.fail(
                "acknowledgement forgotten",
                "\(process.node.name) acknowledged entry \(record.acknowledged.index) in term "
                    + "\(record.acknowledged.term) and restarted with \(kept)")
        }
    }

    /// Records and checks a message that a member sends.
    func check(at message: Message, of node: SimulatedNode) {
        let term = message.term.rawValue
        switch message.body {
        case .voteAnswer(granted: true): vote(node, term, for: message.to.rawValue)
        case .appendAccepted(let match):
            let known = records[node.machine].acknowledged
            if (term, match.rawValue) > (known.term, known.index) {
                records[node.machine].acknowledged = (term, match.rawValue)
            }
        case .readIndexRequest(let context, _): commitAtReadRequest[context] = newest
        case .readIndexAnswer(let context, let index?, _): check(at: index, for: context, node)
        default: break
        }
    }

    /// Checks that a read index covers every entry that was committed before it was requested.
    private func check(at index: LogIndex, for context: ReadContext, _ node: SimulatedNode) {
        guard let committed = commitAtReadRequest.removeValue(forKey: context),
            index.rawValue < committed
        else {
            return
        }
        world.fail(
            "read index",
            "\(node.name) returned read index \(index.rawValue) for a read that began after entry "
                + "\(committed) was committed")
    }

    private func vote(_ node: SimulatedNode, _ term: UInt64, for candidate: UInt64) {
        guard let known = records[node.machine].votes.last(where: { $0.term == term }) else {
            return records[node.machine].votes.append((term, candidate))
        }
        guard known.candidate != candidate else { return }
        world.fail(
            "one vote a term",
            "\(node.name) voted for \(known.candidate.idText) and \(candidate.idText) in term \(term)"
        )
    }

    /// Checks a member after each of its turns.
    func check(at process: MemberProcess) {
        world.noteShortage(of: process)
        world.noteCompaction(by: process)
        let machine = process.node.machine
        let replica = process.replica
        guard replica.failure == nil else { return }
        let commit = replica.node.commit.rawValue
        let last = replica.node.last.index.rawValue
        let applied = process.status.published.applied.rawValue
        if let wake = replica.nextWake, wake <= replica.now {
            world.fail(
                "no turn for nothing",
                "\(process.node.name) requests another turn immediately, for a deadline that passed "
                    + "\(replica.now.since(wake)) ms ago")
        }
        checkTerm(process)
        checkTimeout(process)
        checkLog(process)
        checkCommitQuorum(process)
        if commit < records[machine].commit || applied < records[machine].applied {
            world.fail(
                "progress",
                "\(process.node.name) regressed: commit \(records[machine].commit) to \(commit), "
                    + "applied \(records[machine].applied) to \(applied)")
        }
        let first = process.store.log.firstIndex
        let checkpoint = process.store.pages.checkpointState.index
        if applied > commit || commit > last || checkpoint > applied || first > checkpoint + 1 {
            world.fail(
                "order of indexes",
                "\(process.node.name): log from \(first), checkpoint \(checkpoint), "
                    + "applied \(applied), commit \(commit), last \(last)")
        }
        records[machine].commit = commit
        records[machine].applied = applied
        checkEntries(process)
        checkChange(process)
        checkPages(process)
        checkBounds(process)
        checkFormat(process)
    }

    private func checkTerm(_ process: MemberProcess) {
        let term = process.replica.node.term.rawValue
        let machine = process.node.machine
        if term < records[machine].term {
            world.fail(
                "terms only grow",
                "\(process.node.name) went from term \(records[machine].term) to \(term)")
        }
        records[machine].term = term
        if process.replica.node.role == .candidate {
            records[machine].campaignMembership = process.replica.node.membership
        }
        // Each leadership term is checked only when it is first observed.
        guard process.replica.node.role == .leader, records[machine].leading.term != term else {
            return
        }
        let member = process.node.identity.member.rawValue
        guard let known = leaders[term] else {
            leaders[term] = member
            // A candidate's vote for itself is binding only once it wins, not when it requests votes.
            vote(process.node, term, for: member)
            return checkElection(process)
        }
        guard known != member else { return }
        world.fail(
            "one leader a term",
            "\(known.idText) and \(member.idText) both lead in term \(term)")
    }

    /// Checks that a leader commits only entries of its own term that a quorum has stored.
    private func checkCommitQuorum(_ process: MemberProcess) {
        let machine = process.node.machine
        guard process.replica.node.role == .leader else { return }
        let commit = process.replica.node.commit
        let term = process.replica.node.term.rawValue
        let previous = records[machine].leading.membership
        if previous == nil || records[machine].leading.since != process.replica.node.membershipIndex
        {
            records[machine].leading.membership = process.replica.node.membership
            records[machine].leading.since = process.replica.node.membershipIndex
        }
        guard records[machine].leading.term == term else {
            // In the turn in which it won, the member may have advanced its commit index while still a follower.
            records[machine].leading.term = term
            records[machine].leading.from = commit.rawValue
            return
        }
        guard commit.rawValue > max(records[machine].leading.from, records[machine].commit) else {
            return
        }
        if commit > process.replica.node.memoryBase.index {
            let written = process.replica.node.entry(at: commit).id.term.rawValue
            if written != term {
                world.fail(
                    "own term commits",
                    "\(process.node.name) leads in term \(term) and commits entry "
                        + "\(commit.rawValue) of term \(written)")
            }
        }
        let membership = process.replica.node.membership
        if JointQuorum(membership).isMet(by: { has($0, process) }) { return }
        let isCounted =
            previous.map { JointQuorum($0).isMet { has($0, process) } } ?? false
        guard !isCounted else { return }
        world.fail(
            "a quorum commits",
            "\(process.node.name) commits entry \(commit.rawValue), which is not stored on a quorum"
        )
    }

    /// Whether a voter acknowledged the leader's commit index; one that has since been replaced is assumed to have.
    private func has(_ voter: MemberID, _ leader: MemberProcess) -> Bool {
        let term = leader.replica.node.term.rawValue
        let commit = leader.replica.node.commit
        if voter == leader.node.identity.member {
            return leader.replica.node.durable >= commit
        }
        guard let machine = world.machine(of: voter.rawValue), records.indices.contains(machine)
        else {
            return true
        }
        let acknowledged = records[machine].acknowledged
        return (acknowledged.term, acknowledged.index) >= (term, commit.rawValue)
    }

    private func checkEntries(_ process: MemberProcess) {
        let machine = process.node.machine
        let replica = process.replica
        let commit = replica.node.commit.rawValue
        guard commit > records[machine].checked else { return }
        let first = max(records[machine].checked, replica.node.memoryBase.index.rawValue) + 1
        records[machine].checked = max(commit, records[machine].checked)
        let committedBefore = newest
        noteCommitted(commit, in: replica.node.term.rawValue)
        guard first <= commit else { return }
        for index in first...commit {
            let entry = replica.node.entry(at: LogIndex(index))
            let hash = Self.hash(entry)
            world.trace.mix(hash)
            // A newly committed entry must equal the entry as it was first appended. Copies that other members commit
            // later are compared with this one.
            if index > committedBefore, !known.isUnchanged(entry, hash: hash) {
                world.fail(
                    "log matching",
                    "entry \(index) of \(process.node.name), term \(entry.id.term.rawValue), differs from "
                        + "the copy that was first seen")
            }
            note(hash, of: index, in: &entries, machine) { other in
                world.fail(
                    "committed entries never change",
                    "entry \(index) of \(process.node.name), term \(entry.id.term.rawValue), "
                        + "differs from that of n\(other)")
            }
        }
    }

    private func noteCommitted(_ index: UInt64, in term: UInt64) {
        guard index > newest else { return }
        newest = index
        // Keep one element per term.
        if commitsByTerm.last?.term == term { commitsByTerm.removeLast() }
        commitsByTerm.append((term, index))
    }

    private func checkPages(_ process: MemberProcess) {
        let machine = process.node.machine
        let state = process.store.pages.committedState
        guard state.index > 0, state.index != records[machine].pages else { return }
        records[machine].pages = state.index
        world.trace.mix(state.databaseHash)
        let authRevision = AuthMark(header: state.header).revision
        if authRevision < records[machine].authRevision {
            world.fail(
                "auth revisions only grow",
                "\(process.node.name) went from auth revision "
                    + "\(records[machine].authRevision) to \(authRevision)")
        }
        records[machine].authRevision = authRevision
        note(state.databaseHash, of: state.index, in: &pages, machine) { other in
            world.fail(
                "equal pages at equal index",
                "\(process.node.name) and n\(other) differ at entry \(state.index)")
        }
    }

    /// Returns the database hash at a log index; nil if no member was observed at that index.
    func hash(at index: UInt64) -> UInt64? { index < pages.count ? pages[Int(index)]?.hash : nil }

    /// Whether any member was ever observed with this database hash.
    func hadState(at databaseHash: UInt64) -> Bool {
        pages.reversed().contains { $0?.hash == databaseHash }
    }

    private func note(
        _ hash: UInt64, of index: UInt64, in list: inout [CommittedHash?], _ machine: Int,
        differs: (Int) -> Void
    ) {
        let position = Int(index)
        if list.count <= position {
            list.append(contentsOf: repeatElement(nil, count: position + 1 - list.count))
        }
        guard let known = list[position] else {
            list[position] = CommittedHash(hash: hash, machine: machine)
            return
        }
        if known.hash != hash { differs(known.machine) }
    }

    static func hash(_ entry: Entry) -> UInt64 {
        var hash = entry.id.term.rawValue &* 0x9E37_79B9_7F4A_7C15
        entry.payload.withUnsafeBytes { bytes in
            var offset = 0
            while offset + 8 <= bytes.count {
                hash ^= bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                hash = (hash &* 0xD6E8_FEB8_6659_FD93) ^ (hash >> 31)
                offset += 8
            }
            while offset < bytes.count {
                hash = (hash ^ UInt64(bytes[offset])) &* 0x0000_0100_0000_01B3
                offset += 1
            }
        }
        return hash
    }
}
