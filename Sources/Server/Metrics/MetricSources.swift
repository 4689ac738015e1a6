// MetricSources.swift: binds metrics to values that other components maintain.
// Belongs here: which value feeds which metric. Never here: names and buckets (MetricGroups.swift), counting.

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Services
internal import Storage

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

    /// Reads the alarms for a scrape; the database is read only while there is one.
    func refreshAlarms(_ context: ServiceContext) {
        let kinds = context.status.published.alarmKinds
        guard kinds != 0 else { return alarms.setOnly([]) }
        let rows: [AlarmRow]
        do throws(CallFailure) {
            rows = try context.reading { (reader, _) throws(StorageError) in
                try AlarmTable(connection: reader.connection).all()
            }
        } catch {
            // An unreadable database must not hide an alarm. Only its kind is known, so it counts as this member's.
            rows = [AlarmType.noSpace, .corrupt].filter { kinds & 1 << UInt8($0.rawValue) != 0 }
                .map { AlarmRow(member: context.identity.member.rawValue, kind: $0.rawValue) }
        }
        alarms.setOnly(
            rows.map { [AlarmType(rawValue: $0.kind).name, MemberID($0.member).idText] })
    }
}
