// CheckpointWork.swift: the checkpoint state machine, from deciding that one is due to releasing the log.
// Belongs here: the order of steps, error handling. Never here: clocks and threads (Checkpointer.swift, the simulator),
// how pages are written (Storage/Pages).
// Source: Docs.docc/Pages.md, "Checkpoint"; the interval bounds memory, log length and time to recover.

package import Etcd
package import Raft
package import Storage

/// Checkpoint events for the host (the server or the simulator); the replica gets separate notifications.
package enum CheckpointReport {
    /// The periodic check of the file, disk space and memory has started (once per second).
    case checking
    case written(index: LogIndex, pageCount: Int)
    case failed(StorageError)
    /// A corrupt page in the file was rewritten from an intact copy in memory.
    case repaired(page: UInt32)
    /// A corrupt or unreadable page has no intact copy in memory.
    case corrupt(page: UInt32)
    /// The scrub, which verifies the database file in the background, could not read the file.
    case unreadable(StorageError)
    /// Pages that the disk had failed to read were read again, and match their checksums.
    case readable(pageCount: Int)
}

/// Writes committed pages to the database file and truncates the log.
///
/// One worker thread calls `proceed`, which checks the limits every second and starts a checkpoint when one is due. A
/// checkpoint first logs its *intent*, a record of the pages that it will overwrite, and writes those pages once the
/// intent is durable. A final checkpoint is written on shutdown.
package final class CheckpointWork: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `shared`; all other state is confined to the worker thread.
    /// The event that wakes the worker before the next periodic check.
    private enum Awaited {
        /// No event: the last attempt did not complete, and the retry waits for a periodic check.
        case nothing
        /// Enough pages have changed to make a checkpoint due.
        case pages
        /// A log write, which may have saved the running checkpoint's intent.
        case intent
    }

    /// State shared with other threads.
    private struct Shared {
        var space: CheckpointSpace
        var awaited = Awaited.pages
        var hasLogFailed = false
        /// The size of the page versions that the last checkpoint could not free, because readers need them.
        var pinnedBytes = 0
        var isEnding = false
        /// Whether the member restarts within this process after the shutdown.
        var restarts = false
        var unreadable = UnreadablePages()
    }

    private let pages: PageStore
    private let log: LogStore
    private let pace: CheckpointPace
    private let scrubbedPagesMin: Int
    private let monitor = Monitor()
    private var shared: Shared
    private var running: Checkpoint?
    private var intent = LogTicket(0)
    private var isIntentDurable = false
    /// During shutdown, when to stop waiting for a full log to save the intent.
    private var intentDeadline: Tick?
    /// When the next periodic check is due; nil until the work started by the previous check is done.
    private var nextCheck: Tick?
    /// The writes since the last checkpoint.
    private var trend = LoadTrend()
    /// The page that the next scrub begins with.
    private var scrubPage: UInt32 = 1
    private var hasTriedFinalCheckpoint = false
    /// Whether the database file contains a partially written checkpoint.
    package private(set) var isWritingFile = false
    /// Whether a checkpoint was abandoned partway; the store then accepts no further checkpoints.
    private var isAbandoned = false
    private let notify: (ReplicaNotification) -> Void
    private let report: (CheckpointReport) -> Void

    /// The number of periodic checks over which one full scrub of the file is spread: six hours' worth.
    private static let checksPerScrub = 6 * 3600
    private static let pagesPerStep = 256

    /// - Parameters:
    ///   - retainedBytes: roughly how much already checkpointed log to keep for lagging members.
    ///   - scrubbedPagesMin: the minimum number of pages scrubbed per check.
    ///   - notify: receives the log's new first index, corruption and fatal storage errors.
    package init(
        pages: PageStore, log: LogStore, pace: CheckpointPace = CheckpointPace(),
        retainedBytes: Int, scrubbedPagesMin: Int = 4,
        notify: @escaping (ReplicaNotification) -> Void,
        report: @escaping (CheckpointReport) -> Void
    ) {
        self.pages = pages
        self.log = log
        self.pace = pace
        self.scrubbedPagesMin = scrubbedPagesMin
        shared = Shared(space: CheckpointSpace(retainedBytes: retainedBytes))
        self.notify = notify
        self.report = report
    }

    // MARK: calls from other threads

    package func handle(_ event: ReplicaEvent) {
        switch event {
        // Checkpoints free log space, so one is due at every check while the disk is full.
        case .diskFull(let isFull): setDiskFull(isFull)
        // A single-node cluster has no lagging members to retain log for.
        case .membersChanged(let rows, _): withSpace { $0.isSingleNode = rows.count == 1 }
        case .corrupt(.unreadablePage(let page, _)): withShared { $0.unreadable.add(page) }
        default: break
        }
    }

    /// Keeps the log entries that the backup archive still needs; nil removes the hold.
    package func hold(_ hold: LogHold?) { withSpace { $0.hold = hold } }

    func setDiskFull(_ isFull: Bool) { withSpace { $0.setFull(isFull) } }

    /// Records that the log has failed permanently, so a pending intent will never be saved.
    func logFailed() { withShared { $0.hasLogFailed = true } }

    /// Whether the worker should be woken; tested after each log write, and when writes wait for a checkpoint.
    var needsWakeup: Bool {
        let (awaited, pinnedBytes) = withShared { ($0.awaited, $0.pinnedBytes) }
        return switch awaited {
        case .nothing: false
        case .pages: pace.isDue(for: pages, pinnedBytes: pinnedBytes)
        case .intent: true
        }
    }

    /// Requests shutdown; the final checkpoint is attempted regardless of backoff.
    ///
    /// - Parameter restarts: whether the member restarts within this process. Clients wait for that restart, so the
    ///   checkpoint is skipped if a fetched snapshot is about to replace its pages anyway.
    package func end(restarts: Bool) {
        withShared { shared in
            shared.isEnding = true
            shared.restarts = restarts
            shared.space.cancelBackoff()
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

    // MARK: the worker loop

    /// The worker's next action.
    package enum Next: Equatable {
        /// Call `proceed` again immediately.
        case proceed
        /// Sleep until the given time, or until woken.
        case wait(until: Tick)
        /// The final checkpoint is done.
        case ended
    }

    /// Runs one step, which writes at most `count` pages.
    package func proceed(now: Tick, pages count: Int = CheckpointWork.pagesPerStep) -> Next {
        guard running == nil else { return proceedWithCheckpoint(now: now, pages: count) }
        if withShared({ $0.isEnding }) {
            // After a final checkpoint the database file can be opened without the log.
            guard !hasTriedFinalCheckpoint, !isAbandoned else { return .ended }
            hasTriedFinalCheckpoint = true
            begin()
        } else if let due = nextCheck {
            if now >= due {
                nextCheck = nil
                if check() { begin() }
            } else if needsWakeup {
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
            // The intent will never be saved; no page was written.
            finish(.nothing)
        }
        return .proceed
    }

    /// Whether the log can still be expected to save the intent.
    private func mayIntentBeSaved(now: Tick) -> Bool {
        let (hasLogFailed, isEnding) = withShared { ($0.hasLogFailed, $0.isEnding) }
        guard !hasLogFailed else { return false }
        let end = intentDeadline ?? now.advanced(milliseconds: pace.checkMilliseconds)
        intentDeadline = end
        // Once the replica has stopped, nothing retries writes to a full log, so the wait needs a deadline.
        guard isEnding, log.space.isFull else { return true }
        return now < end
    }

    // MARK: the periodic check

    /// Scrubs some pages and checks disk space; returns true if a checkpoint is due.
    private func check() -> Bool {
        report(.checking)
        rereadPages()
        scrub()
        checkSpace()
        return pace.check(at: pages, log, trend: &trend, space: withSpace { $0 })
    }

    /// Verifies the next few pages of the file, covering the whole file in about six hours.
    func scrub() {
        let count = max(
            scrubbedPagesMin, Int(pages.checkpointState.pageCount) / Self.checksPerScrub)
        do throws(StorageError) {
            let result = try pages.scrub(from: scrubPage, count: count)
            scrubPage = result.nextPage ?? 1
            repair(result)
        } catch {
            report(.unreadable(error))
            scrubPage = 1
        }
    }

    /// Reads the pages that the disk failed to read, up to the next failure, and tells the replica which are intact.
    private func rereadPages() {
        var intact: Set<UInt32> = []
        for page in withShared({ $0.unreadable.due() }) {
            guard let result = reread(page) else {
                withShared { $0.unreadable.postpone(page) }
                break
            }
            // Remove the page before the replica hears of it, so that its next failure queues it again.
            withShared { $0.unreadable.remove(page) }
            if result.corruptPages.isEmpty {
                intact.insert(page)
            } else {
                notify(.corrupt(result.error(of: page)))
            }
        }
        guard !intact.isEmpty else { return }
        report(.readable(pageCount: intact.count))
        notify(.repaired(intact, remaining: []))
    }

    /// Verifies one page of the file; nil if it is still unknown whether the page is intact.
    private func reread(_ page: UInt32) -> ScrubResult? {
        do throws(StorageError) {
            let result = try pages.scrub(from: page, count: 1)
            return result.readErrors.isEmpty && result.postponedPages == 0 ? result : nil
        } catch {
            report(.unreadable(error))
            return nil
        }
    }

    /// Rewrites corrupt pages that have an intact copy in memory, and reports the rest to the replica.
    func repair(_ result: ScrubResult) {
        for page in result.corruptPages { repair(page, after: result.error(of: page)) }
    }

    private func repair(_ page: UInt32, after failure: StorageError) {
        do throws(StorageError) {
            if try pages.repairFromMemory(page) { return report(.repaired(page: page)) }
        } catch {
            note(error)
        }
        report(.corrupt(page: page))
        notify(.corrupt(failure))
    }

    /// Releases the log retained for lagging members when disk space becomes low.
    func checkSpace() {
        do throws(StorageError) {
            guard try CheckpointSpace.check(at: pages, log, access: withSpace) else { return }
            releaseLog(through: pages.checkpointState.logIndex)
        } catch {
            note(error)
        }
    }

    // MARK: writing a checkpoint

    /// Starts a checkpoint of all committed changes by appending its intent to the log.
    func begin() {
        precondition(running == nil, "a checkpoint runs already")
        // This checkpoint may run out of space, so first release the log that the previous checkpoint covers.
        if withSpace({ $0.isFull }) { releaseLog(through: pages.checkpointState.logIndex) }
        do throws(StorageError) {
            running = try beginWithIntent()
        } catch {
            note(error)
        }
        // The intent may already be saved, but no wakeup is lost: the worker checks `isIntentSaved` before it waits.
        withShared { $0.awaited = running == nil ? .nothing : .intent }
    }

    /// Starts a checkpoint and queues its intent; returns nil if it is empty or superseded, or lacks space.
    private func beginWithIntent() throws(StorageError) -> Checkpoint? {
        guard let begun = try pages.beginCheckpoint() else {
            trend = LoadTrend()
            return nil
        }
        guard !isSuperseded(begun), try shouldAttempt(begun) else { return nil }
        intent = try log.append(checkpointIntent: begun.intent)
        isIntentDurable = false
        intentDeadline = nil
        return begun
    }

    /// Whether the running checkpoint's intent is durable, which must hold before any page is written.
    ///
    /// Crash recovery needs the intent to know which pages of the file to rebuild.
    var isIntentSaved: Bool {
        #if SIMULATION
            if ServerBug.pagesBeforeIntent.isPlanted { return true }
        #endif
        return log.savedThrough >= intent
    }

    private func finish(_ awaited: Awaited) {
        running = nil
        withShared { $0.awaited = awaited }
    }

    /// Writes up to `count` pages of the running checkpoint, whose intent must be saved.
    func write(pages count: Int) {
        guard let running else { preconditionFailure("no checkpoint runs") }
        if !isIntentDurable {
            isIntentDurable = true
            isWritingFile = true
            running.intentIsDurable()
            #if SIMULATION
                if ServerBug.logReleasedAtIntent.isPlanted {
                    releaseLog(through: running.target.logIndex)
                }
            #endif
        }
        guard !isSuperseded(running) else {
            // The file may be left partly written; the next start recovers as it would after a crash.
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
        releaseLog(through: running.target.logIndex)
        report(.written(index: running.target.logIndex, pageCount: running.pageCount))
        finish(.pages)
    }

    var isRunning: Bool { running != nil }

    /// Whether the member is restarting to install a snapshot that replaces everything the checkpoint writes.
    ///
    /// A restart without a snapshot still needs the checkpoint: memory may hold the only intact copy of a corrupt page.
    private func isSuperseded(_ checkpoint: Checkpoint) -> Bool {
        withShared { $0.restarts } && pages.hasSnapshotReady(through: checkpoint.target.index)
    }

    /// Returns whether to attempt the checkpoint; always true unless the last attempt ran out of space.
    ///
    /// The disk is queried outside the lock.
    private func shouldAttempt(_ checkpoint: Checkpoint) throws(StorageError) -> Bool {
        guard withSpace({ $0.lastAttemptLackedSpace }) else { return true }
        let hasFreeSpace = try checkpoint.hasSpace()
        return withSpace { $0.mayTry(hasFreeSpace: hasFreeSpace) }
    }

    private func releaseLog(through index: LogIndex) {
        let space = withSpace { $0 }
        space.release(log, through: index)
        notify(.logReleased(before: LogIndex(log.firstIndex)))
    }

    // A checkpoint is retried after a bad page or a transient error, such as a full disk. Other errors are fatal.
    private func note(_ error: StorageError, hasIntent: Bool = false) {
        report(.failed(error))
        withSpace { $0.failed(error, hasIntent: hasIntent) }
        switch error {
        case .corruptPage, .unreadablePage: notify(.corrupt(error))
        default: if !error.isTransient { notify(.logFailed(error)) }
        }
    }
}
