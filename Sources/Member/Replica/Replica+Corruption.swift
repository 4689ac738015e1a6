// Replica+Corruption.swift: handles and repairs corrupt and unreadable pages.
// Belongs here: how a member reacts to corruption of its own database. Never here: detecting it (Storage,
// CheckpointWork.swift), fetching pages (SnapshotExchange.swift).
// Source: Replication.md, "Corruption and repair".
//
//   detected --(leader)--> transfers leadership
//   detected --> fetches these pages --> continues, or restarts if it was stalled
//                  \--(the chosen member lacks that version)--> fetches a snapshot with them --> restarts
//                  \--(the transfer fails)--> tries the next member
//   detected --(a page was only unreadable, and a later read succeeds)--> continues, or restarts if it was stalled
//   detected --(single-node cluster, a checksum is wrong)--> alarm CORRUPT
//   detected --(single-node cluster, a committed entry cannot be applied)--> exits rather than serve stale data
//
// The alarm CORRUPT blocks all writes in the cluster (Rules.md M4), so it is not raised if other members have the data.
// Only this member is then affected: /readyz fails, a metric and the log report the corruption, and the member serves
// no corrupt data. The repair clears all of these.
//
// Each entry's page changes carry the hash of the whole database, which a member compares with its own. A database that
// differs although its pages match their checksums is not corrupt: it has another history, and may be the only copy.

package import Calls
internal import Etcd
internal import Raft
package import Storage

extension Replica {
    /// The known corruption in the database, until it is repaired or the process restarts with a good copy.
    var corruption: Corruption? { repair.corruption }

    /// Records corruption, so that the next `repairIfDue` acts on it.
    package func noteCorruption(_ more: Corruption, because error: StorageError) {
        let isProven = if case .unreadablePage = error { false } else { true }
        guard repair.add(more, isProven: isProven, now: now) else { return }
        status.hasLocalCorruption = true
        output.report(.corrupt(error))
    }

    /// Records the corrupt pages that readers, the writer or a snapshot sender have found.
    func checkForCorruption() {
        for error in pages.takeFailures() {
            if let more = Corruption(error) { noteCorruption(more, because: error) }
        }
    }

    /// The status of a request that needed a bad page; call `checkForCorruption` first, because SQLite hides the cause.
    func badPageStatus(_ error: StorageError) -> RPCStatus {
        corruption != nil && !repair.isProven ? error.unavailableStatus : EtcdError.corrupt.status
    }

    func repairIfDue() {
        guard let corruption = repair.takeDue(now: now, pause: settings.electionTimeoutMilliseconds)
        else { return }
        guard !isOnlyMember else {
            if repair.isProven { background.raiseCorrupt() }
            return
        }
        if node.role == .leader {
            transferLeadershipToBest(reason: "this member's database is corrupt")
        }
        // Do not wait for the transfer: the next leader may be corrupt too, and hand leadership back to this member.
        guard let other = repair.source(among: repairSources) else { return }
        if output.repair(corruption, from: other) { repair.noteAttempt() }
    }

    /// Handles pages that were repaired with another member's copies, or have become readable again.
    ///
    /// - Parameter remaining: further corrupt pages that were found and not repaired.
    package func pagesRepaired(_ pages: Set<UInt32>, remaining: [UInt32]) {
        // Collect earlier read failures first, or they would later mark the repaired pages as corrupt again.
        checkForCorruption()
        guard repair.markRepaired(pages, remaining: remaining) else { return }
        status.hasLocalCorruption = false
        // Restart if the corruption prevented loading the membership, applying entries or opening the tip.
        let needsRestart =
            repair.isStalled || node.membership.members.isEmpty
            || (node.role == .leader && tip == nil)
        output.report(.repaired(restarts: needsRestart))
        guard !needsRestart, !publishedMembers.isKnown else { return }
        guarded { () throws(StorageError) in try reloadMembers() }
    }

    private var isOnlyMember: Bool { node.membership.members == [node.id] }

    /// The peers to repair from: the leader first, then the others, in case the leader's copy is corrupt too.
    ///
    /// If the member table is unreadable, the leader and the initial members are asked. Neither is enough alone: there
    /// may be no leader without this member's vote, and the leader may not be an initial member.
    private var repairSources: [MemberID] {
        let known = node.membership.members
        let all = known.isEmpty ? settings.initialMembers.map(\.member) : known
        let others = all.filter { $0 != node.id }
        guard let leader = node.leader, leader != node.id else { return others }
        return [leader] + others.filter { $0 != leader }
    }

    /// Applies an entry; on corruption, returns false and stops applying entries until the repair.
    ///
    /// - Throws: storage errors other than corruption. A single-node cluster throws on corruption too: it cannot lead
    ///   without applying the entry, so it would raise no alarm, accept no writes, and serve stale reads. An entry that
    ///   does not fit intact pages throws `logDivergence`.
    func applyUnlessCorrupt(_ entry: Entry) throws(StorageError) -> Bool {
        guard !repair.isStalled else { return false }
        do throws(StorageError) {
            try apply(entry)
            return true
        } catch {
            guard let more = Corruption(error) else { throw error }
            guard !isOnlyMember else { throw error.withRestoreAdvice }
            if case .corrupt = error, hasOwnHistory {
                throw .logDivergence(
                    index: entry.id.index.rawValue, member: node.leader?.rawValue ?? 0)
            }
            repair.stall()
            noteCorruption(more, because: error)
            return false
        }
    }

    /// Whether the database has committed changes that replacing it could lose.
    ///
    /// A restored store has no incarnation until the first leader's batch. Until then it may differ from the leader's
    /// only because another version of SQLite built it, and a snapshot replaces it.
    private var hasOwnHistory: Bool {
        #if SIMULATION
            if PeerBug.otherHistoryOverwritten.isPlanted { return false }
        #endif
        return status.incarnation != 0
    }
}

extension StorageError {
    /// The status of a request that may succeed later, or on another member.
    package var unavailableStatus: RPCStatus {
        RPCStatus(.unavailable, "etcdserver: the store cannot be read: \(self)")
    }

    /// This corruption error with advice to restore a backup, for use when no other member has a copy.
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
