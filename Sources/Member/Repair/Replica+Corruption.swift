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

internal import Raft
internal import Storage

extension Replica {
    /// The known corruption in the database, until it is repaired or the process restarts with a good copy.
    var corruption: Corruption? { integrity.repair.corruption }

    func repairIfDue() {
        guard let corruption = integrity.takeDueRepair() else { return }
        guard !integrity.isOnlyMember else {
            if integrity.repair.isProven { background.raiseCorrupt() }
            return
        }
        if node.role == .leader {
            transferLeadershipToBest(reason: "this member's database is corrupt")
        }
        // Do not wait for the transfer: the next leader may be corrupt too, and hand leadership back to this member.
        integrity.requestRepair(of: corruption)
    }

    /// Handles pages that were repaired with another member's copies, or have become readable again.
    ///
    /// - Parameter remaining: further corrupt pages that were found and not repaired.
    package func pagesRepaired(_ pages: Set<UInt32>, remaining: [UInt32]) {
        guard integrity.markRepaired(pages, remaining: remaining) else { return }
        // Restart if the corruption prevented loading the membership, applying entries or opening the tip.
        let needsRestart =
            integrity.repair.isStalled || node.membership.members.isEmpty
            || (node.role == .leader && tip == nil)
        output.report(.repaired(restarts: needsRestart))
        guard !needsRestart, !members.published.isKnown else { return }
        guarded { () throws(StorageError) in try members.reload() }
    }
}
