// Defragmentation.swift: schedules the leader's online defragmentation of pages that compaction left half empty.
// Belongs here: what starts a pass, and its progress. Never here: moving rows (Storage's Defragmenter), pacing
// (BackgroundWork).
// Why: the quota counts pages, so deleting many small values would otherwise not clear the NOSPACE alarm.

internal import Storage

/// Passes over the key tables, each of them with a compaction before it; part of `BackgroundWork`.
struct Defragmentation {
    /// What came of a step.
    enum Outcome {
        /// There is no reason for a pass.
        case idle
        case inProgress
        /// The pass is over. Rows that were removed meanwhile may be a reason for the next.
        case finished
    }

    /// When the next step is due, or a look whether there is a reason for one; nil for never.
    var nextStep: Tick?
    /// An operator wants a pass, however much space there is.
    var isRequested = false
    /// Rows that compaction has removed since the last pass began.
    var removedCount = 0
    /// Rows that the last pass met; nil until one has ended under this leader.
    private var keptCount: Int?
    private var pass: Defragmenter.Pass?
    /// Under the quota's alarm a pass begins once one in so many rows is gone.
    ///
    /// A tenth of the pages ends it, and few rows may have had them. A single one is no reason all the same: API
    /// servers of Kubernetes have one or two removed every five minutes, under the alarm too.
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
        keptCount = current.rowCount
        return .finished
    }

    /// Ends the pass: the next compaction is the next reason for one.
    mutating func abandon() {
        pass = nil
        isRequested = false
        removedCount = 0
        keptCount = keptCount ?? 0
    }

    private func isDue(on executor: Executor) throws(StorageError) -> Bool {
        // The leader before may not have got to the end of its pass.
        if keptCount == nil, isRequested || executor.hasQuotaAlarm { return true }
        guard removedCount > 0 else { return false }
        if isRequested { return true }
        // Else a store that is always nearly full would be read after each compaction.
        let divisor =
            executor.hasQuotaAlarm ? Self.removedRowsDivisorUnderAlarm : Defragmenter.minGainDivisor
        guard removedCount >= (keptCount ?? 0) / divisor,
            let quota = executor.settings.quotaBytes
        else { return false }
        let pages = try executor.compactor.space.pages() - executor.compactor.space.freePages()
        return pages * Int64(PageLimits.pageBytes) > QuotaThresholds.defragmentation(quota)
    }
}
