// MemberProcess+Disk.swift: the log's writer, its housekeeper and the checkpointer, as events.
// Belongs here: when each works, and how long that takes. Never here: the work (Storage, CheckpointWork).
// Source: Machine/LogWriter.swift and Server/Node/Checkpointer.swift.

import Raft

@testable import Member
@testable import Storage

extension MemberProcess {
    // MARK: the log

    /// Lets the log's writer work if there is anything to write.
    func scheduleFlush() {
        guard hasLogWriter else { return }
        if waitsForSpace, store.log.isRetryDue { waitsForSpace = false }
        guard !isFlushing, !waitsForSpace, store.log.queuedBytes > 0 else {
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
        // The bytes may reach the medium at once and the news later, or both at the end.
        if stall == 0, world.diskRandom.chance(percent: 50) {
            let report = write()
            after(microseconds: time) { $0.finishFlush(report) }
        } else {
            after(microseconds: time + stall) { $0.finishFlush($0.write()) }
        }
    }

    /// What the next sync takes.
    ///
    /// One that is under way when disks are healed still takes its time: a healed cluster must not fail for it.
    private func drawSyncTime() -> UInt64 {
        let usual = node.disk.faults.syncMicroseconds
        let time = world.setup.hasConstantSyncTime ? usual : world.diskRandom.heavyTail(mean: usual)
        return min(time, Self.syncMicrosecondsMax)
    }

    private static let syncMicrosecondsMax: UInt64 = .seconds(30)

    /// The files of the log in use, oldest first; the last one is being written.
    var segmentPaths: [String] { store.log.segments.map(\.file.path) }

    /// Begins to save what is queued, on a disk whose power is about to go.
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

    /// Has the checkpointer do its next piece of work.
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
        // A checkpoint that was begun has something for the log.
        scheduleFlush()
    }

    private func waitWithCheckpoints(until tick: Tick) {
        // The clock may stand still, and be mended before it would have gone on by itself.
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

    /// Notes what the server would log.
    func note(_ report: CheckpointReport) {
        switch report {
        case .written(let index, let pageCount):
            world.note(.checkpoint, node.machine, index, UInt64(pageCount))
            world.marks.reach(.checkpointWritten)
            node.isFileTorn = false
            scheduleHousekeeping()
        case .repaired, .corrupt: world.marks.reach(.scrubFoundDamage)
        case .checking, .failed, .unreadable: break
        }
    }

    // MARK: stopping

    /// Ends turns, checkpoints and the log, as a member does that is not killed.
    ///
    /// - Parameter restarts: whether another process follows for which clients wait.
    func close(restarts: Bool) {
        for step in StopStep.order {
            switch step {
            // These take time, or are about others: `World.stop` and `World.end`.
            case .transferLeadership, .endCalls, .disconnect: break
            case .endTurns: member.stop()
            case .checkpoint: finishCheckpoints(restarts: restarts)
            case .sealLog: sealLog()
            }
        }
    }

    /// Lets the checkpointer come to its end, while the log's writer works beside it.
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

    /// How often the checkpointer may wait at the end: for its intent, and for space that does not come.
    private static let lastWaitsMax = 10

    private func sealLog() {
        isLogSealed = true
        do throws(StorageError) {
            try store.log.seal()
        } catch {
            world.marks.reach(.stoppedOnBadDisk)
        }
    }

    /// Whether the database file has all that is committed, so that it can be opened by itself.
    var isFileComplete: Bool {
        store.pages.checkpointState.index == store.pages.committedState.index
    }
}
