// CorruptionMonitor.swift: records corrupt and unreadable pages, and asks other members for copies.
// Belongs here: what counts as corruption, and whom to ask. Never here: what else the member does about it
// (Replica+Corruption.swift).
// Source: Replication.md, "Corruption and repair".

package import Calls
internal import Etcd
internal import Raft
package import Storage

/// Owns what is known about the corruption of this member's database.
final class CorruptionMonitor: ReplicaPart {
    let context: ReplicaContext
    private(set) var repair = Repair()

    init(_ context: ReplicaContext) {
        self.context = context
    }

    /// Records corruption, so that the next `repairIfDue` acts on it.
    func noteCorruption(_ more: Corruption, because error: StorageError) {
        let isProven = if case .unreadablePage = error { false } else { true }
        guard repair.add(more, isProven: isProven, now: now) else { return }
        status.corruption.hasLocalCorruption = true
        status.corruption.readErrors = repair.readErrors(at: now)
        output.report(.corrupt(error))
    }

    /// Records the corrupt pages that readers, the writer or a snapshot sender have found.
    func checkForCorruption() {
        for error in pages.takeFailures() {
            if let more = Corruption(error) { noteCorruption(more, because: error) }
        }
        // A stalled member without corruption is about to restart and replay its log, and no snapshot may precede that.
        if !repair.isStalled || repair.corruption != nil {
            status.corruption.readErrors = repair.readErrors(at: now)
        }
    }

    /// The status of a request that needed a bad page; call `checkForCorruption` first, because SQLite hides the cause.
    func badPageStatus(_ error: StorageError) -> RPCStatus {
        repair.corruption != nil && !repair.isProven
            ? error.unavailableStatus : EtcdError.corrupt.status
    }

    /// Returns the corruption if an attempt to repair it is due.
    func takeDueRepair() -> Corruption? {
        repair.takeDue(now: now, pause: settings.electionTimeoutMilliseconds)
    }

    /// Asks the next member in turn for its copies of the corrupt pages.
    func requestRepair(of corruption: Corruption) {
        guard let other = repair.source(among: repairSources) else { return }
        if output.repair(corruption, from: other) { repair.noteAttempt() }
    }

    /// Records repaired pages; returns true if no corruption remains.
    func markRepaired(_ pages: Set<UInt32>, remaining: [UInt32]) -> Bool {
        // Collect earlier read failures first, or they would later mark the repaired pages as corrupt again.
        checkForCorruption()
        guard repair.markRepaired(pages, remaining: remaining) else { return false }
        status.corruption.hasLocalCorruption = false
        return true
    }

    var isOnlyMember: Bool { node.membership.members == [node.id] }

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

    /// Applies an entry unless the tip has it; on corruption, returns false and applies no more until the repair.
    ///
    /// - Throws: storage errors other than corruption. A single-node cluster throws on corruption too: it cannot lead
    ///   without applying the entry, so it would raise no alarm, accept no writes, and serve stale reads. An entry that
    ///   does not fit intact pages throws `logDivergence`.
    func applyUnlessCorrupt(_ entry: Entry) throws(StorageError) -> Bool {
        guard !repair.isStalled else { return false }
        do throws(StorageError) {
            if entry.id.index > pages.tipState.logIndex { try pages.apply(entry) }
            return true
        } catch {
            guard let more = Corruption(error) else { throw error }
            guard !isOnlyMember else { throw error.withRestoreAdvice }
            if case .corrupt = error, try hasOwnHistory() {
                throw .logDivergence(
                    index: entry.id.index.rawValue, member: node.leader?.rawValue ?? 0)
            }
            repair.stall()
            noteCorruption(more, because: error)
            return false
        }
    }

    /// Whether the database has committed changes that replacing it could lose.
    private func hasOwnHistory() throws(StorageError) -> Bool {
        #if SIMULATION
            if PeerBug.otherHistoryOverwritten.isPlanted { return false }
        #endif
        if status.replica.incarnation != 0 { return true }
        // The incarnation is also unknown if its page could not be read at the start.
        return try HistoryMark(of: pages, areReadErrorsPermanent: true) != nil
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
