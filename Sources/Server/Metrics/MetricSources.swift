// MetricSources.swift: binds metrics to values that other components maintain.
// Belongs here: which value feeds which metric. Never here: names and buckets (MetricGroups.swift), counting.

internal import Member

extension MVCCMetrics {
    /// Exposes the counts of the event loops and the replica.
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
    /// Binds the quota gauge; no quota is -1, as in etcd, and not 0, because etcd's alert rule divides by this value.
    func bindQuota(_ bytes: @escaping @Sendable () -> Int64?) {
        quotaBytes.bind { Double(bytes() ?? -1) }
    }
}
