// Invariants+Elections.swift: checks elections, membership changes, and the database file after a start.
// Belongs here: checks made at specific events of a member. Never here: the per-member records (Invariants.swift).
// Source: Raft paper sections 5.2 (election), 5.4.3 (leader completeness) and 6; thesis section 4.1 (one change at a
// time). Violations of these rules only occasionally become visible to clients.

@testable import Member
@testable import Raft
import Storage

/// Detects election timeouts that are not randomized.
struct TimeoutSample {
    private var first: Int?
    private var differs = false
    private var newestTerm: Term = .zero
    /// The number of terms in which any member campaigned.
    private(set) var elections = 0

    /// This many elections with the same timeout cannot be a coincidence, given at least ten possible values.
    static let electionsMax = 25

    /// Records a member's election timeout; returns false if all timeouts were equal for `electionsMax` elections.
    mutating func record(_ timeout: Int, term: Term) -> Bool {
        if first == nil { first = timeout }
        differs = differs || timeout != first
        if term > newestTerm {
            newestTerm = term
            elections += 1
        }
        return differs || elections < Self.electionsMax
    }
}

extension Invariants {
    /// Checks that a new leader was elected by a quorum and has every entry committed in earlier terms.
    func checkElection(_ process: MemberProcess) {
        let node = process.replica.node
        // Accept a quorum of either membership: the leader may have learned of a change in the turn in which it won.
        let isElected = [
            records[process.node.machine].campaignMembership ?? node.membership, node.membership,
        ]
        .contains { JointQuorum($0).isMet { votedFor(node, $0) } }
        if !isElected {
            world.fail(
                "a quorum elects",
                "\(process.node.name) leads in term \(node.term.rawValue) without the votes of a quorum"
            )
        }
        guard let needed = lastCommitted(before: node.term.rawValue), !has(node, needed) else {
            return
        }
        world.fail(
            "leader completeness",
            "\(process.node.name) leads in term \(node.term.rawValue) without entry \(needed), which was "
                + "committed in an earlier term")
    }

    /// Whether a voter voted for the leader; a voter that has since been replaced is assumed to have done so.
    private func votedFor(_ leader: RaftNode, _ voter: MemberID) -> Bool {
        if voter == leader.id { return true }
        guard let machine = world.machine(of: voter.rawValue), records.indices.contains(machine)
        else {
            return true
        }
        let term = leader.term.rawValue
        return records[machine].votes.last { $0.term == term }?.candidate == leader.id.rawValue
    }

    /// Returns the highest index committed in any term before `term`.
    private func lastCommitted(before term: UInt64) -> UInt64? {
        commitsByTerm.last { $0.term < term }?.index
    }

    private func has(_ node: RaftNode, _ index: UInt64) -> Bool {
        guard node.last.index.rawValue >= index else { return false }
        guard index > node.memoryBase.index.rawValue, entries.indices.contains(Int(index)),
            let committed = entries[Int(index)]
        else { return true }
        return Self.hash(node.entry(at: LogIndex(index))) == committed.hash
    }

    /// Checks that a membership change starts only after the previous one is committed.
    func checkChange(_ process: MemberProcess) {
        let machine = process.node.machine
        let node = process.replica.node
        let index = node.membershipIndex
        guard index != records[machine].change?.index else { return }
        if let previous = records[machine].change, previous.index < index,
            previous.index.rawValue > newest, previous.index > node.memoryBase.index,
            node.entry(at: previous.index).id == previous
        {
            world.fail(
                "one change of the members",
                "the log of \(process.node.name) changes membership at entry \(index.rawValue) while entry "
                    + "\(previous.index.rawValue), an earlier change, is uncommitted")
        }
        records[machine].change = index > node.memoryBase.index ? node.entry(at: index).id : nil
    }

    /// Checks that election timeouts are randomized, which resolves split votes (Raft paper section 5.2).
    func checkTimeout(_ process: MemberProcess) {
        let timeout = process.replica.node.electionTimeout
        let term = process.replica.node.term
        guard !timeouts.record(timeout, term: term) else { return }
        world.fail(
            "election timeouts differ",
            "all members waited for \(timeout) ticks through \(timeouts.elections) elections"
        )
    }

    /// Checks that a newly opened store has no corrupt pages; called only if no corruption was injected into the file.
    func checkFile(_ process: MemberProcess) {
        do throws(StorageError) {
            let pages = process.store.pages
            let count = Int(pages.checkpointState.pageCount)
            guard count > 0, process.node.disk.faults.readErrors == 0,
                let bad = try pages.scrub(from: 1, count: count).corruptPages.first
            else { return }
            world.fail(
                "whole file",
                "\(process.node.name) started on a file whose page \(bad) is corrupt")
        } catch {
            world.fail("whole file", "\(process.node.name) cannot read its file: \(error)")
        }
    }
}
