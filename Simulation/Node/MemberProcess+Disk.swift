// MemberProcess+Disk.swift: runs the log writer, log housekeeping and the checkpointer as simulated events.
// Belongs here: their scheduling and latency. Never here: the work itself (Storage, CheckpointWork).
// Source: Machine/LogWriter.swift and Server/Node/Checkpointer.swift.

import Raft

@testable internal import Etcd
@testable import Member
@testable import Storage

extension MemberProcess {
    // MARK: the log

    /// Schedules a flush if the log has queued data.
    func scheduleFlush() {
        guard hasLogWriter else { return }
        if waitsForSpace, store.log.isRetryDue { waitsForSpace = false }
        guard !isFlushing, !waitsForSpace, store.log.isFlushDue else {
            return scheduleHousekeeping()
        }
        isFlushing = true
        let stall = logStallMicroseconds
        logStallMicroseconds = 0
        if stall == 0, world.buggify.fires(.earlyFlush) {
            let report = write()
            return after(microseconds: 1) { $0.finishFlush(report) }
        }
        let faults = node.disk.faults
        var time = drawSyncTime()
        if world.diskRandom.chance(perMillion: faults.stalls) {
            world.faults.count(.diskStall)
            time += faults.stallMicroseconds
        }
        // Write either at the start or at the end of the sync; completion is reported at the end in both cases.
        if stall == 0, world.diskRandom.chance(percent: 50) {
            let report = write()
            after(microseconds: time) { $0.finishFlush(report) }
        } else {
            after(microseconds: time + stall) { $0.finishFlush($0.write()) }
        }
    }

    /// Draws the latency of the next sync.
    ///
    /// The latency is capped because healing the disk does not shorten a sync in progress, and a very long sync would
    /// fail the liveness check.
    private func drawSyncTime() -> UInt64 {
        let usual = node.disk.faults.syncMicroseconds
        let time = world.setup.hasConstantSyncTime ? usual : world.diskRandom.heavyTail(mean: usual)
        return min(time, Self.syncMicrosecondsMax)
    }

    private static let syncMicrosecondsMax: UInt64 = .seconds(30)

    /// The paths of the log segments, oldest first; the last one is being written.
    var segmentPaths: [String] { store.log.segments.inUse.map(\.file.path) }

    /// Writes the queued log data immediately, so that a pending power loss can tear it.
    func flushBeforePowerLoss() { _ = write() }

    private func write() -> LogReport? {
        do throws(StorageError) {
            return try store.log.flush().map { .saved(through: $0) }
        } catch {
            guard case .disk(let error) = error, error.isTransient else { return .failed(error) }
            return .full(error)
        }
    }

    private func finishFlush(_ report: LogReport?) {
        isFlushing = false
        if let report { handle(report) }
        scheduleFlush()
    }

    private func handle(_ report: LogReport) {
        switch report {
        case .saved: if replica.node.term > .zero { node.hasParticipated = true }
        case .full: waitsForSpace = true
        case .failed: break
        }
        member.take(ReplicaNotification(report), on: self)
    }

    private func scheduleHousekeeping() {
        guard store.log.isHousekeepingRequested, !isHousekeeping else { return }
        isHousekeeping = true
        store.log.isHousekeepingRequested = false
        after(microseconds: world.diskRandom.heavyTail(mean: .milliseconds(2))) { process in
            process.isHousekeeping = false
            do throws(StorageError) {
                try process.store.log.housekeep()
            } catch .disk(.full) {
                process.world.faults.count(.diskFull)
            } catch {
                process.handle(.failed(error))
            }
            process.scheduleFlush()
        }
    }

    // MARK: checkpoints

    func resumeCheckpoints() {
        guard checkpointerWakeTime != nil else { return }
        continueCheckpoints()
    }

    func continueCheckpoints() {
        checkpointerWakeTime = nil
        after(microseconds: checkpoints.isRunning ? drawSyncTime() : 1) { $0.workOnCheckpoints() }
    }

    private func workOnCheckpoints() {
        if checkpoints.isRunning, checkpoints.isIntentSaved { world.plan.writesCheckpoint(node) }
        let pages = 1 + Int(world.diskRandom.within(0...world.setup.checkpointPagesPerStep))
        let wasRunning = checkpoints.isRunning
        let next = checkpoints.proceed(now: tick, pages: pages)
        if !wasRunning, checkpoints.isRunning { world.plan.beginsCheckpoint(self) }
        switch next {
        case .proceed: continueCheckpoints()
        case .wait(let tick): waitWithCheckpoints(until: tick)
        case .ended: break
        }
        // If a checkpoint has just begun, its intent record is queued in the log and needs a flush.
        scheduleFlush()
    }

    private func waitWithCheckpoints(until tick: Tick) {
        // Wake at least once per second, because a frozen clock may be thawed early.
        let moment = min(
            node.clock.moment(of: tick, now: world.now), world.now.after(microseconds: .seconds(1)))
        checkpointerWakeTime = moment
        at(moment) { process in
            guard process.checkpointerWakeTime == moment else { return }
            if !process.checkpoints.isRunning, process.world.buggify.fires(.earlyCheckpoint) {
                process.checkpoints.begin()
            }
            process.continueCheckpoints()
        }
    }

    /// Updates the trace, the coverage marks and the machine's state from a report of the checkpointer.
    func note(_ report: CheckpointReport) {
        switch report {
        case .written(let index, let pageCount):
            world.note(.checkpoint, node.machine, index.rawValue, UInt64(pageCount))
            world.marks.reach(.checkpointWritten)
            node.isFileTorn = false
            scheduleHousekeeping()
        case .repaired, .corrupt: world.marks.reach(.scrubFoundDamage)
        case .checking, .failed, .unreadable, .readable: break
        }
    }

    // MARK: stopping

    /// Shuts down the replica, the checkpointer and the log gracefully.
    ///
    /// - Parameter restarts: whether the member restarts immediately, with clients waiting for it.
    func close(restarts: Bool) {
        for step in StopStep.order {
            switch step {
            // These steps take time or involve other machines, so `World.stop` and `World.end` perform them.
            case .transferLeadership, .endCalls, .disconnect: break
            case .endTurns: member.stop()
            case .checkpoint: finishCheckpoints(restarts: restarts)
            case .sealLog: sealLog()
            }
        }
    }

    /// Runs the checkpointer to completion, flushing the log between its steps.
    private func finishCheckpoints(restarts: Bool) {
        checkpoints.end(restarts: restarts)
        var time = tick
        var waits = 0
        while waits < Self.lastWaitsMax {
            switch checkpoints.proceed(now: time) {
            case .proceed: break
            case .wait(let next):
                time = next
                waits += 1
            case .ended: return
            }
            if !isLogSealed, let report = write() { handle(report) }
        }
        world.fail("stop", "\(node.name) waits for its log and never exits")
    }

    /// How often the checkpointer may wait during shutdown, either for its intent record to be saved or for disk space.
    private static let lastWaitsMax = 10

    private func sealLog() {
        isLogSealed = true
        do throws(StorageError) {
            try store.log.seal()
        } catch {
            world.marks.reach(.stoppedOnBadDisk)
        }
    }

    /// Whether the database file has all committed entries, so that it can be opened without the log.
    var isFileComplete: Bool {
        store.pages.checkpointState.index == store.pages.committedState.index
    }
}
