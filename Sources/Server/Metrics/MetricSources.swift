// MetricSources.swift: metrics that show what other parts count or know.
// Belongs here: which number is shown where, and how. Never here: names and buckets (MetricGroups.swift), counting.

internal import Member

extension MVCCMetrics {
    /// Shows what the event loops and the replica count.
    func bind(_ counts: LoopCounts) {
        puts.bind { UInt64(counts.puts.now) }
        deletes.bind { UInt64(counts.deletes.now) }
        ranges.bind { UInt64(counts.ranges.now) }
        txns.bind { UInt64(counts.txns.now) }
        totalPutBytes.bind { Double(counts.putBytes.now) }
        watchStreams.bind { Double(counts.watchStreams.now) }
        watchers.bind { Double(counts.watchers.now) }
        slowWatchers.bind { Double(counts.slowWatchers.now) }
        events.bind { UInt64(counts.eventsSent.now) }
        openReads.bind { Double(counts.openReads.now) }
        rangeTimes.bind(counts)
    }
}

extension ServerMetrics {
    /// Shows the quota, and where there is none a number below zero, as etcd does: its alert rule divides by this.
    func setQuota(_ bytes: Int64?) {
        quotaBytes.set(bytes ?? -1)
    }
}
