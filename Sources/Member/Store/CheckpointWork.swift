// CheckpointWork.swift: checkpoints, from the look that finds one due to the log that is given back.
// Belongs here: what comes after what, and what a failure means. Never here: clocks and threads, which the host has
// (Checkpointer.swift, the simulator), how pages are written (Storage/Pages).
// Source: Docs.docc/Pages.md, "Checkpoint"; the interval bounds memory, log length and time to recover.

internal import Etcd
package import Storage

/// What the work of checkpoints has to say beside what the replica is told.
package enum CheckpointReport {
    /// It looks at file, disk and memory, as it does each second.
    case checking
    case written(index: UInt64, pageCount: Int)
    case failed(StorageError)
    /// A page of the file had changed; memory had it, and it was written anew.
    case repaired(page: UInt32)
    /// The same, but somebody else has to help.
    case corrupt(page: UInt32)
    /// The file could not be looked at.
    case unreadable(StorageError)
}

/// Folds committed pages into the database file, and cuts the log.
///
/// One thread works, by calling `proceed`: it looks each second, begins what is due, waits until the log has saved the
/// intent, and writes. Before it ends it writes a last checkpoint.
package final class CheckpointWork: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `shared`; all else belongs to the thread that works.
    /// What has the work go on before its time.
    private enum Awaited {
        /// Nothing: the last attempt came to nothing, and the next one is made at a look.
        case nothing
        /// So many changed pages that a checkpoint is due before the next look.
        case pages
        /// The log has saved the intent.
        case intent
    }

    /// What other threads say, and see.
    private struct Shared {
        var space: CheckpointSpace
        var awaited = Awaited.pages
        var hasLogFailed = false
        /// The page versions that the last checkpoint could not free, because readers need them.
        var pinnedBytes = 0
        /// The work is about to end.
        var isEnding = false
        /// A new node begins in this process once it has.
        var restarts = false
    }

    private let pages: PageStore
    private let log: LogStore
    private let pace: CheckpointPace
    private let scrubbedPagesMin: Int
    private let monitor = Monitor()
    private var shared: Shared
    private var running: Checkpoint?
    private var intent = LogTicket(0)
    /// Whether the intent of `running` is saved.
    private var isIntentDurable = false
    /// When a log without space is no longer waited for; nil until somebody looks at the clock for that.
    private var intentDeadline: Tick?
    /// When the next look is due; nil until the work of the one before is done.
    private var nextCheck: Tick?
    /// The writes since the last checkpoint.
    private var trend = LoadTrend()
    /// The page that the next scrub begins with.
    private var scrubPage: UInt32 = 1
    /// The last checkpoint of all was tried.
    private var hasTriedLast = false
    /// The file has some pages of a checkpoint and lacks others.
    package private(set) var isWritingFile = false
    /// A checkpoint was given up, after which the store takes none.
    private var isAbandoned = false
    private let notify: (ReplicaNotification) -> Void
    private let report: (CheckpointReport) -> Void

    /// Looks in which all pages are scrubbed once: six hours.
    private static let checksPerScrub = 6 * 3600
    private static let pagesPerStep = 256

    /// - Parameters:
    ///   - retainedBytes: about as much of the log stays behind the checkpoint, for members that lag.
    ///   - scrubbedPagesMin: how many pages of the file each look reads at least.
    ///   - notify: told where the log begins, and of an error after which the store can't go on.
    package init(
        pages: PageStore, log: LogStore, pace: CheckpointPace = CheckpointPace(),
        retainedBytes: Int, scrubbedPagesMin: Int = 4,
        notify: @escaping (ReplicaNotification) -> Void,
        report: @escaping (CheckpointReport) -> Void
    ) {
        (self.pages, self.log, self.pace) = (pages, log, pace)
        self.scrubbedPagesMin = scrubbedPagesMin
        shared = Shared(space: CheckpointSpace(retainedBytes: retainedBytes))
        (self.notify, self.report) = (notify, report)
    }

    // MARK: what other threads say

    /// Heeds what the replica reports.
    package func handle(_ event: ReplicaEvent) {
        switch event {
        // They free the log's space: one is written at every look while it is short.
        case .diskFull(let isFull): setDiskFull(isFull)
        // An only member needs no log behind checkpoints.
        case .membersChanged(let rows, _): withSpace { $0.isSingleNode = rows.count == 1 }
        default: break
        }
    }

    /// Keeps log for the archive; nil ends that.
    package func hold(_ hold: LogHold?) { withSpace { $0.hold = hold } }

    func setDiskFull(_ isFull: Bool) { withSpace { $0.setFull(isFull) } }

    /// The log will save no more.
    func logFailed() { withShared { $0.hasLogFailed = true } }

    /// Whether the log has just saved what the work waits for.
    var isAwaited: Bool {
        let (awaited, pinnedBytes) = withShared { ($0.awaited, $0.pinnedBytes) }
        return switch awaited {
        case .nothing: false
        // Pages change with entries: this is soon enough to look, and costs nothing while there are none.
        case .pages: pace.isDue(for: pages, pinnedBytes: pinnedBytes)
        case .intent: true
        }
    }

    /// The work has to end; its last checkpoint is tried in any case.
    ///
    /// - Parameter restarts: whether a new node follows, for which clients wait: what a snapshot is about to replace
    ///   is not written before.
    package func end(restarts: Bool) {
        withShared { shared in
            (shared.isEnding, shared.restarts) = (true, restarts)
            shared.space.endPause()
        }
    }

    private func withShared<Result>(_ body: (inout Shared) -> Result) -> Result {
        monitor.lock()
        defer { monitor.unlock() }
        return body(&shared)
    }

    private func withSpace<Result>(_ body: (inout CheckpointSpace) -> Result) -> Result {
        withShared { body(&$0.space) }
    }

    // MARK: what comes after what

    /// What whoever works does next.
    package enum Next: Equatable {
        /// There is more to do at once.
        case proceed
        /// Nothing before this moment, unless the host is told to resume.
        case wait(until: Tick)
        /// The last checkpoint is over.
        case ended
    }

    /// Does the next piece of the work.
    ///
    /// - Parameter count: how many pages it writes at most.
    package func proceed(now: Tick, pages count: Int = CheckpointWork.pagesPerStep) -> Next {
        guard running == nil else { return proceedWithCheckpoint(now: now, pages: count) }
        if withShared({ $0.isEnding }) {
            // The file can then be opened by itself.
            guard !hasTriedLast, !isAbandoned else { return .ended }
            hasTriedLast = true
            begin()
        } else if let due = nextCheck {
            if now >= due {
                nextCheck = nil
                if check() { begin() }
            } else if isAwaited {
                begin()
            } else {
                return .wait(until: due)
            }
        } else {
            nextCheck = now.advanced(milliseconds: pace.checkMilliseconds)
        }
        return .proceed
    }

    private func proceedWithCheckpoint(now: Tick, pages count: Int) -> Next {
        if isIntentSaved {
            write(pages: count)
        } else if mayIntentBeSaved(now: now) {
            return .wait(until: now.advanced(milliseconds: pace.checkMilliseconds))
        } else {
            // Nothing of it was written.
            finish(.nothing)
        }
        return .proceed
    }

    /// Whether the log may save the intent yet.
    private func mayIntentBeSaved(now: Tick) -> Bool {
        let (hasLogFailed, isEnding) = withShared { ($0.hasLogFailed, $0.isEnding) }
        guard !hasLogFailed else { return false }
        let end = intentDeadline ?? now.advanced(milliseconds: pace.checkMilliseconds)
        intentDeadline = end
        // Nobody has a full log try again once the replica has stopped.
        guard isEnding, log.space.isFull else { return true }
        return now < end
    }

    // MARK: each second

    /// Looks at the file, the disk and what has gathered; true if a checkpoint is due.
    private func check() -> Bool {
        report(.checking)
        scrub()
        checkSpace()
        return pace.check(at: pages, log, trend: &trend, space: withSpace { $0 })
    }

    /// Looks at some pages of the file each time, all of them within some hours.
    func scrub() {
        let count = max(
            scrubbedPagesMin, Int(pages.checkpointState.pageCount) / Self.checksPerScrub)
        do throws(StorageError) {
            let result = try pages.scrub(from: scrubPage, count: count)
            scrubPage = result.nextPage ?? 1
            repair(result.corruptPages)
        } catch {
            report(.unreadable(error))
            scrubPage = 1
        }
    }

    /// Rewrites those bad pages of the file that memory still has as they were; the replica is told of the others.
    func repair(_ badPages: [UInt32]) {
        for page in badPages { repair(page) }
    }

    private func repair(_ page: UInt32) {
        do throws(StorageError) {
            if try pages.repairFromMemory(page) { return report(.repaired(page: page)) }
        } catch {
            note(error)
        }
        report(.corrupt(page: page))
        notify(.corrupt(.corruptPage(page: page, reason: "its bytes in the file have changed")))
    }

    /// Gives up log that is kept for members that lag before the disk is full.
    func checkSpace() {
        do throws(StorageError) {
            guard try CheckpointSpace.check(at: pages, log, access: withSpace) else { return }
            releaseLog(through: pages.checkpointState.index)
        } catch {
            note(error)
        }
    }

    // MARK: a checkpoint

    /// Begins a checkpoint of all that is committed; the log has to save its intent next.
    func begin() {
        precondition(running == nil, "a checkpoint runs already")
        // This one may find no space: what the last one has made superfluous goes before.
        if withSpace({ $0.isFull }) { releaseLog(through: pages.checkpointState.index) }
        do throws(StorageError) {
            running = try beginWithIntent()
        } catch {
            note(error)
        }
        // The log may have saved the intent by now: whoever works looks at that before he waits.
        withShared { $0.awaited = running == nil ? .nothing : .intent }
    }

    /// A checkpoint whose intent is on its way; nil if there is nothing to write, or no space for it.
    private func beginWithIntent() throws(StorageError) -> Checkpoint? {
        guard let begun = try pages.beginCheckpoint() else {
            trend = LoadTrend()
            return nil
        }
        guard !isSuperseded(begun), try mayFindSpace(begun) else { return nil }
        intent = try log.append(checkpointIntent: begun.intent)
        (isIntentDurable, intentDeadline) = (false, nil)
        return begun
    }

    /// Whether the log has saved the intent of the checkpoint that was begun: then it may be written.
    ///
    /// Without it nobody could tell after a crash which pages of the file to make anew.
    var isIntentSaved: Bool {
        #if SIMULATION
            if ServerBug.pagesBeforeIntent.isPlanted { return true }
        #endif
        return log.savedThrough >= intent
    }

    /// No checkpoint runs any more.
    private func finish(_ awaited: Awaited) {
        running = nil
        withShared { $0.awaited = awaited }
    }

    /// Writes so many pages of the checkpoint whose intent is saved.
    func write(pages count: Int) {
        guard let running else { preconditionFailure("no checkpoint runs") }
        if !isIntentDurable {
            (isIntentDurable, isWritingFile) = (true, true)
            running.intentIsDurable()
            #if SIMULATION
                if ServerBug.logReleasedAtIntent.isPlanted {
                    releaseLog(through: running.target.index)
                }
            #endif
        }
        guard !isSuperseded(running) else {
            // It is as a crash to the next start.
            isAbandoned = true
            return finish(.nothing)
        }
        do throws(StorageError) {
            guard try running.step(pages: count) else { return }
        } catch {
            finish(.nothing)
            return note(error, hasIntent: true)
        }
        isWritingFile = false
        trend = LoadTrend()
        withSpace { $0.succeeded() }
        let pinnedBytes = pages.overlayBytes - pages.dirtyBytes
        withShared { $0.pinnedBytes = pinnedBytes }
        releaseLog(through: running.target.index)
        report(.written(index: running.target.index, pageCount: running.pageCount))
        finish(.pages)
    }

    /// Whether a checkpoint was begun and has not ended.
    var isRunning: Bool { running != nil }

    /// Whether a new node is about to install a snapshot over all that a checkpoint writes.
    ///
    /// Without one it is written: a page that has gone bad in the file may be whole in memory alone.
    private func isSuperseded(_ checkpoint: Checkpoint) -> Bool {
        withShared { $0.restarts } && pages.hasSnapshotReady(through: checkpoint.target.index)
    }

    /// Whether to try, after a checkpoint that found no space; the disk is asked without the monitor.
    private func mayFindSpace(_ checkpoint: Checkpoint) throws(StorageError) -> Bool {
        guard withSpace({ $0.lastAttemptLackedSpace }) else { return true }
        let hasFreeSpace = try checkpoint.hasSpace()
        return withSpace { $0.mayTry(hasFreeSpace: hasFreeSpace) }
    }

    /// Gives log back that the database file has, but for what is kept for members that lag.
    private func releaseLog(through index: UInt64) {
        let space = withSpace { $0 }
        space.release(log, through: index)
        notify(.logReleased(before: log.firstIndex))
    }

    // What there was no room for is tried again, and so is what a damaged page was in the way of; any other failure
    // of the database file is final.
    private func note(_ error: StorageError, hasIntent: Bool = false) {
        report(.failed(error))
        withSpace { $0.failed(error, hasIntent: hasIntent) }
        switch error {
        case .corruptPage: notify(.corrupt(error))
        default: if !error.isTransient { notify(.logFailed(error)) }
        }
    }
}
