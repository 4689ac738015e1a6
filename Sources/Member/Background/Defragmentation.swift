// Defragmentation.swift: schedules the leader's online defragmentation of pages that compaction left half empty.
// Belongs here: what starts a pass, and its progress. Never here: moving rows (Storage's Defragmenter), pacing
// (BackgroundWork).
// Why: the quota counts pages, so deleting many small values would otherwise not clear the NOSPACE alarm.

internal import Etcd
internal import Storage

/// Runs defragmentation passes over the key tables after compactions; part of `BackgroundWork`.
struct Defragmentation {
    enum Outcome {
        /// No pass is needed.
        case idle
        case inProgress
        /// The pass is complete; rows removed during it may trigger another pass.
        case finished
    }

    /// When to run the next step or check whether a pass is needed; nil for never.
    var nextStep: Tick?
    /// Whether an operator has requested a pass, which then need not wait until the store is near its quota.
    var isRequested = false
    /// Rows that compaction has removed since the last pass began.
    var removedCount = 0
    /// The rows that the last pass visited; nil until a pass has finished under this leader.
    private var lastPassRowCount: Int?
    private var pass: Defragmenter.Pass?
    /// Under the quota alarm, a pass begins once 1 in this many rows has been removed.
    ///
    /// The share is small because removing a few large rows may free a tenth of the pages, which clears the alarm. But
    /// not every removal should start a pass: Kubernetes API servers remove a row or two every five minutes, even under
    /// the alarm.
    private static let removedRowsDivisorUnderAlarm = 100

    /// Runs one step of the current pass, or starts a pass if one is due; the limits are those of `Defragmenter`.
    mutating func step(
        on executor: Executor, limit: Int, pageLoadsMax: Int
    ) throws(StorageError) -> Outcome {
        if pass == nil {
            defer { isRequested = false }
            guard try isDue(on: executor) else { return .idle }
            removedCount = 0
        }
        var current = pass ?? Defragmenter.Pass()
        let hasMore = try executor.compactor.defragmenter.step(
            &current, limit: limit, pageLoadsMax: pageLoadsMax)
        pass = hasMore ? current : nil
        guard !hasMore else { return .inProgress }
        lastPassRowCount = current.rowCount
        return .finished
    }

    /// Aborts the pass; only another compaction triggers the next pass.
    mutating func abandon() {
        pass = nil
        isRequested = false
        removedCount = 0
        lastPassRowCount = lastPassRowCount ?? 0
    }

    private func isDue(on executor: Executor) throws(StorageError) -> Bool {
        // A new leader does not know how many rows were removed, and its predecessor may have left a pass unfinished.
        if lastPassRowCount == nil, isRequested || executor.hasQuotaAlarm { return true }
        guard removedCount > 0 else { return false }
        if isRequested { return true }
        // Require a share of the rows, or every compaction of a nearly full store would cause a scan of all of it.
        let divisor =
            executor.hasQuotaAlarm ? Self.removedRowsDivisorUnderAlarm : Defragmenter.minGainDivisor
        guard removedCount >= (lastPassRowCount ?? 0) / divisor,
            let quota = executor.settings.quotaBytes
        else { return false }
        let pages = try executor.compactor.space.pages() - executor.compactor.space.freePages()
        return pages * Int64(PageLimits.pageBytes) > QuotaThresholds.defragmentation(quota)
    }
}
