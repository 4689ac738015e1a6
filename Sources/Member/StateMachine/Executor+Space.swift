// Executor+Space.swift: admission of requests that grow the store, and the alarms that block them.
// Belongs here: the quota, a full disk. Never here: clearing alarms (AlarmRegistry.swift), scheduling checks
// (BackgroundWork), measuring free space (DiskSpaceMonitor).
// Source: Rules.md M2-M4, T14, S4.

package import Etcd
package import Storage

package enum QuotaThresholds {
    /// The bytes that an empty store uses: one page for each table and index.
    private static let emptyStoreBytes: Int64 = 18 * 4096

    /// Returns the limit on bytes in use: the configured quota plus the size of an empty store.
    package static func limit(_ quota: Int64) -> Int64 {
        let (limit, overflows) = quota.addingReportingOverflow(emptyStoreBytes)
        return overflows ? .max : limit
    }

    /// The configured quota from which `limit` was derived.
    static func configured(_ limit: Int64) -> Int64 { limit - emptyStoreBytes }

    /// The usage at which a quota alarm clears: 90%, so that the alarm does not flap with every put.
    static func low(_ quota: Int64) -> Int64 { quota / 10 * 9 }
    /// The usage above which defragmentation starts: 75%, early enough to avoid an alarm.
    static func defragmentation(_ quota: Int64) -> Int64 { quota / 4 * 3 }
}

extension Executor {
    /// Returns the bytes that a put counts against the quota, using etcd's estimate (T14).
    package static func cost(of request: PutRequest) -> Int64 {
        Int64(256 + request.key.count + request.value.count)
    }

    /// Refuses a write while an alarm is raised (M4); also refuses one that would not fit, and raises NOSPACE (M3).
    func admit(cost: Int64) throws(RequestFailure) {
        try refuseIfCorrupt()
        guard !isOutOfSpace else { throw .refused(.noSpace) }
        let isQuotaReached = settings.quotaBytes.map { batch.bytesInUse + cost > $0 } ?? false
        guard batch.isDiskFull || isQuotaReached else { return }
        // Raise the alarm for a full disk too: an operator may have cleared it without freeing space.
        try raiseNoSpace(batch.isDiskFull ? .disk : .quota)
        throw .refused(.noSpace)
    }

    package var alarms: [AlarmRow] { alarmRegistry.rows }

    /// Whether NOSPACE is raised, which blocks writes that grow the store (M3).
    package var isOutOfSpace: Bool { alarmRegistry.isRaised(.noSpace) }

    /// Whether CORRUPT is raised, which blocks most writes (M4), but not changes of alarms, auth or membership.
    var isCorrupt: Bool { alarmRegistry.isRaised(.corrupt) }

    /// Whether NOSPACE was raised because of the quota, and so clears automatically.
    var hasQuotaAlarm: Bool { alarmRegistry.isRaisedByQuota }

    func refuseIfCorrupt() throws(RequestFailure) {
        guard !isCorrupt else { throw .refused(.corrupt) }
    }

    /// Returns whether the quota alarm can be cleared, given the bytes in use in the published state.
    func canClearQuotaAlarm(bytesInUse: Int64) -> Bool {
        guard hasQuotaAlarm else { return false }
        guard let quota = settings.quotaBytes else { return true }
        return bytesInUse <= QuotaThresholds.low(quota)
    }

    func raiseNoSpace(_ cause: NoSpaceCause) throws(RequestFailure) {
        try storing { () throws(StorageError) in try alarmRegistry.raiseNoSpace(cause) }
    }

    func clearNoSpace(_ cause: NoSpaceCause) throws(RequestFailure) {
        try storing { () throws(StorageError) in try alarmRegistry.clearNoSpace(cause) }
    }
}
