// Replica+Corruption.swift: handles and repairs corrupt pages.
// Belongs here: how a member reacts to corruption of its own database. Never here: detecting it (Storage,
// CheckpointWork.swift), fetching pages (SnapshotExchange.swift).
// Source: Replication.md, "Corruption and repair".
//
//   detected --(leader)--> transfers leadership
//   detected --> fetches these pages --> continues, or restarts if it was stalled
//            --(no member has that version)--> fetches a snapshot with them --> restarts
//            (the chosen member cannot serve them)--> tries the next member
//   detected --(no other member has the data)--> alarm CORRUPT
//            (a committed entry cannot be applied)--> exits, because it would serve stale data
//
// The alarm CORRUPT blocks all writes in the cluster (Rules.md M4). One corrupt page on one member must not do that if
// others have the data. In that case the alarm is local to this member: /readyz fails, a metric and the log report it,
// and the member serves no corrupt data. The repair clears all of these.
//
// Every entry carries the hash of the whole database after it, so that each member compares itself with the
// leader at every entry it applies.

internal import Raft
package import Storage

extension Replica {
    /// What of the database is known to be wrong, until the process begins anew with a good one.
    var corruption: Corruption? { repair.corruption }

    /// Notes damage that was found; what can be done about it follows in the next turns.
    package func noteCorruption(_ more: Corruption, because error: StorageError) {
        guard repair.add(more, now: now) else { return }
        status.hasLocalCorruption = true
        output.report(.corrupt(error))
    }

    /// Notes pages that somebody found damaged: readers, the writer, or who sends a snapshot.
    func checkForCorruption() {
        for error in pages.takeFailures() {
            if let more = Corruption(error) { noteCorruption(more, because: error) }
        }
    }

    /// Does what is due about damage.
    func repairIfDue() {
        guard let corruption = repair.takeDue(now: now, pause: settings.electionTimeoutMilliseconds)
        else { return }
        guard !isOnlyMember else { return background.raiseCorrupt() }
        if node.role == .leader { transferLeadershipToBest(reason: "this member's database is corrupt") }
        // Also while it leads: who takes over may be damaged as well, and hand leadership back.
        guard let other = repair.source(among: repairSources) else { return }
        if output.repair(corruption, from: other) { repair.noteAttempt() }
    }

    /// Pages of the file are whole again, with copies that another member had.
    ///
    /// - Parameter remaining: pages that were found bad besides, and still are.
    package func pagesRepaired(_ pages: Set<UInt32>, remaining: [UInt32]) {
        // Who met them before they were whole must not have them fetched once more.
        checkForCorruption()
        guard repair.markRepaired(pages, remaining: remaining) else { return }
        status.hasLocalCorruption = false
        // What could not be read at the start, applied since, or led with, is best read by a new start.
        let needsRestart =
            repair.isStalled || node.membership.members.isEmpty
            || (node.role == .leader && tip == nil)
        output.report(.repaired(restarts: needsRestart))
        guard !needsRestart, !publishedMembers.isKnown else { return }
        guarded { () throws(StorageError) in try noteMembers() }
    }

    /// Whether nobody else can have a good copy.
    private var isOnlyMember: Bool { node.membership.members == [node.id] }

    /// Who may have a good copy: the leader first, then the others, for the leader's may be damaged too.
    ///
    /// A member that could not read who the members are asks the leader and the initial members, because without it
    /// there may be no leader. The leader may have joined later than either.
    private var repairSources: [UInt64] {
        let known = node.membership.members.map(\.rawValue)
        let others = (known.isEmpty ? settings.initialMembers.map(\.id) : known).filter {
            $0 != settings.identity.memberID
        }
        guard let leader = node.leader?.rawValue, leader != settings.identity.memberID else {
            return others
        }
        return [leader] + others.filter { $0 != leader }
    }

    /// Applies an entry, unless the store can't: then it is stalled until it is repaired.
    ///
    /// - Throws: also damage that nobody can repair. An only member can't lead before it has applied what is committed,
    ///   so it would neither raise an alarm nor take a write, and answer reads without what it has acknowledged.
    func applyUnlessCorrupt(_ entry: Entry) throws(StorageError) -> Bool {
        guard !repair.isStalled else { return false }
        do throws(StorageError) {
            try apply(entry)
            return true
        } catch {
            guard let more = Corruption(error) else { throw error }
            guard !isOnlyMember else { throw error.withRestoreAdvice }
            repair.stall()
            noteCorruption(more, because: error)
            return false
        }
    }
}

extension StorageError {
    /// Damage, with what is left to do about it where there is no other copy.
    fileprivate var withRestoreAdvice: StorageError {
        let advice =
            ". Writes acknowledged since the last checkpoint need it, and no other member has a copy: restore a "
            + "backup; see \"Corruption\" in Troubleshooting.md"
        return switch self {
        case .corruptPage(let page, let reason): .corruptPage(page: page, reason: reason + advice)
        case .corrupt(let file, let offset, let reason):
            .corrupt(file: file, offset: offset, reason: reason + advice)
        default: self
        }
    }
}
