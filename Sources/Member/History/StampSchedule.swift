// StampSchedule.swift: when a leader advances the members' history stamps.
// Belongs here: timing and acknowledgments. Never here: what a stamp proves (HistoryStamps.swift).
// Source: Replication.md, "Conflicting histories".

internal import Etcd
internal import Raft
internal import Storage

/// Tracks which members' stamps are older than the last change on the tip.
///
/// It belongs to one writer connection, so it is discarded together with a failed batch.
final class StampSchedule: ReplicaPart {
    private struct LastStamp {
        /// The member must acknowledge this index before its stamp advances again.
        var index: LogIndex
        var nextAt: Tick
        /// The value of `changedBatches` that the stamp covers; nil if the stamp was outdated from the start.
        var changedBatches: Int?
    }

    let context: ReplicaContext
    private let connection: Connection
    private let initial: LastStamp
    private var lastStamps: [MemberID: LastStamp] = [:]
    /// The number of batches that changed more than the stamps.
    private var changedBatches = 0
    private var changeCounter: Int32
    /// When the tip will have been unchanged for one interval.
    private var idleAt: Tick

    init(_ context: ReplicaContext, connection: Connection) throws(StorageError) {
        self.context = context
        self.connection = connection
        initial = LastStamp(index: context.node.last.index, nextAt: context.now, changedBatches: 0)
        changeCounter = connection.changeCounter
        idleAt = context.now.advanced(milliseconds: ReplicaLimits.historyStampMilliseconds)
        // An election alone must not change the store, because the archive would take that for a write.
        for member in try HistoryStamps(storedOn: connection).members(outOfStepWith: node.id) {
            lastStamps[member] = LastStamp(index: initial.index, nextAt: now)
        }
    }

    /// Whether a stamp is due although no write has come to carry it; the leader's ticks poll this.
    func needsBatch(for members: [MemberRow]) -> Bool {
        idleAt <= now && isDue(for: members)
    }

    /// Advances the stamps in the open transaction if one is due; call it after all other changes of the batch.
    func endBatch(for members: [MemberRow]) throws(StorageError) {
        let nextAt = now.advanced(milliseconds: ReplicaLimits.historyStampMilliseconds)
        if connection.changeCounter != changeCounter {
            changedBatches += 1
            idleAt = nextAt
        }
        defer { changeCounter = connection.changeCounter }
        guard isDue(for: members) else { return }
        let advancing = members.map(\.member).filter(hasAcknowledged)
        var stamps = try HistoryStamps(storedOn: connection)
        stamps.advance(advancing, nonce: nonce)
        try stamps.store(on: connection)
        for member in advancing {
            lastStamps[member] = LastStamp(
                index: node.last.index.next, nextAt: nextAt, changedBatches: changedBatches)
        }
    }

    private func isDue(for members: [MemberRow]) -> Bool {
        #if SIMULATION
            if settings.isFirstRelease { return false }
        #endif
        // A single node receives no snapshots.
        guard members.count > 1 else { return false }
        return members.contains { row in
            let last = lastStamps[row.member] ?? initial
            return last.nextAt <= now && last.changedBatches != changedBatches
                && hasAcknowledged(row.member)
        }
    }

    private func hasAcknowledged(_ member: MemberID) -> Bool {
        #if SIMULATION
            if PeerBug.absentMemberStamped.isPlanted { return true }
        #endif
        let reached = member == node.id ? node.commit : node.progress(of: member)?.match ?? .zero
        return reached >= (lastStamps[member] ?? initial).index
    }

    /// The seed is not enough, because a VM that resumes from a snapshot of its memory keeps it.
    private var nonce: UInt64 { settings.seed &+ pages.tipState.databaseHash &+ now.milliseconds }
}
