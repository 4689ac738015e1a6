// Executor+Rollback.swift: what a rollback to etcd asks of the cluster that still serves.
// Belongs here: kept history, the pace, the hold and the switch. Never here: calls to etcd (Standby/Rollback).
//
// The leader refuses writes during the hold, as it does after the switch, and the member that has received one sends it
// again (RelayClient.swift). So the order of the log alone decides which side executes a write.

internal import Etcd
internal import Raft
internal import Storage

extension Executor {
    /// Whether the cluster is read-only, or holds its writes for a rollback.
    var refusesWrites: Bool {
        #if SIMULATION
            if StandbyBug.switchWithoutHold.isPlanted { return isReadOnly }
        #endif
        return isReadOnly
            || standby.rollback.isActive && standby.holdsWrites(inTerm: batch.term.rawValue)
    }

    /// Whether a compaction must not remove rows yet, because etcd may still need them.
    var keepsCompactedRows: Bool {
        #if SIMULATION
            if StandbyBug.historyNotKept.isPlanted { return false }
        #endif
        return standby.rollback.isActive && compacted > standby.rollback.keptAfter
    }

    /// The rate of `WritePace`; nil unless the writers are slowed.
    var pacedWritesPerSecond: UInt64? {
        standby.rollback.writesPerSecond > 0 && isSwitchingBack
            ? standby.rollback.writesPerSecond : nil
    }

    var isSwitchingBack: Bool {
        standby.rollback.isActive && !standby.task.isFinished
            && standby.task.term == batch.term.rawValue
    }

    /// etcd has its users from the snapshot, and gets no later change of them.
    func refuseChangeOfUsers(_ body: ReplicaRequest.Body) throws(RequestFailure) {
        if case .auth(.login) = body { return }
        if case .auth = body { throw .refused(.rollbackInProgress) }
    }

    func startRollback(_ request: StandbyRequest) -> Bool {
        guard settings.hasSource else { return false }
        standby.rollback.limitMilliseconds = request.limitMilliseconds
        guard !standby.rollback.isActive else { return true }
        let former = standby.rollback
        standby.rollback = .with {
            $0.number = former.number + 1
            $0.stage = .waiting
            $0.clusterID = former.clusterID
            $0.keptAfter = max(0, compacted)
            $0.limitMilliseconds = request.limitMilliseconds
        }
        return true
    }

    func mayAdvanceRollback(to progress: RollbackRecord) -> Bool {
        standby.rollback.isActive && progress.number == standby.rollback.number
            && progress.keptAfter >= min(standby.rollback.keptAfter, compacted)
    }

    func advanceRollback(to progress: RollbackRecord) {
        guard progress.isActive else { return endRollback(progress.reason) }
        let limit = standby.rollback.limitMilliseconds
        standby.rollback = progress
        standby.rollback.limitMilliseconds = limit
    }

    func endRollback(_ reason: String) {
        allowForHeldRenewals()
        standby.rollback.stage = .none
        standby.rollback.reason = reason
        standby.unreachableTerm = 0
        standby.volunteer = 0
        standby.refuseTask(reason)
    }

    /// Ends a rollback that this leader cannot continue, which would keep the history forever.
    func endOrphanedRollback() throws(RequestFailure) {
        guard standby.rollback.isActive, !settings.hasSource else { return }
        try changingStandby { () throws(StorageError) in
            endRollback("the leader has no source")
        }
    }

    /// In a rollback, responds with the leases that were renewed since the task began.
    func hold(for task: UInt64) throws(StorageError) -> [UInt8] {
        guard standby.relays || standby.rollback.isActive else { return [] }
        standby.relay.hold = task
        standby.rollback.writesPerSecond = 0
        let began = Tick(milliseconds: exchange(&standby.task.milliseconds, with: now.milliseconds))
        leases.unshareAll()
        guard standby.rollback.isActive else { return [] }
        let renewed = try leaseTable.all().compactMap { leases[$0.id] }.filter {
            $0.deadline >= began.advanced(milliseconds: UInt64($0.timeToLive) * 1000)
        }
        return RelayReport.with { $0.leases.values = renewed.map(\.id) }.encoded()
    }

    /// Lets the renewals that a hold has delayed arrive before their leases expire.
    func allowForHeldRenewals() {
        guard refusesWrites, !isReadOnly else { return }
        leases.compensateForStall(from: Tick(milliseconds: standby.task.milliseconds), to: now)
    }

    func maySwitchBack(_ decision: RollbackDecision) -> Bool {
        #if SIMULATION
            if StandbyBug.switchWithoutHold.isPlanted { return true }
        #endif
        return standby.rollback.isActive && standby.holdsWrites(inTerm: batch.term.rawValue)
            && decision.task.number == standby.task.number
            && decision.header.revision == keys.revision
    }

    /// Makes the cluster a standby that relays, in one step.
    func switchBack(_ decision: RollbackDecision) throws(StorageError) {
        try finish(decision.task)
        standby.enter(.following)
        standby.rollback.switchedRevision = keys.revision
        standby.rollback.stage = .none
        standby.relay = .with { $0.isOn = true }
        standby.source = decision.source
        standby.sourceClusterID = decision.header.clusterID
        standby.sourceTerm = decision.header.raftTerm
        standby.sourceIndex = 0
        standby.memberURLs = []
        standby.promotedRevision = 0
        standby.strayRevision = 0
        standby.witness.revision = keys.revision
        standby.comparedRevision = keys.revision
        standby.comparedSecond = decision.second
        standby.authRevision = decision.authRevision
        standby.usersSecond = decision.second
    }
}
