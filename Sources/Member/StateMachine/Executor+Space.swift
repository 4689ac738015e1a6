// Executor+Space.swift: what may grow the store, and the alarms that stop it.
// Belongs here: the quota, a full disk. Never here: who may end an alarm (AlarmRegistry.swift), when a leader looks
// (BackgroundWork), what the disk has (DiskSpaceMonitor).
// Source: Rules.md M2-M4, T14, S4.

package import Etcd
package import Storage

/// What the quota means in bytes.
package enum QuotaThresholds {
    /// What an empty store has in use: its tables and their indexes begin with a page each.
    private static let emptyStoreBytes: Int64 = 18 * 4096

    /// The bytes that may be in use under a quota that somebody gave, for which an empty store counts nothing.
    package static func limit(_ quota: Int64) -> Int64 {
        let (limit, overflows) = quota.addingReportingOverflow(emptyStoreBytes)
        return overflows ? .max : limit
    }

    /// An alarm of the quota ends when no more than this is in use: nine tenths, so that it does not come
    /// and go with every put.
    static func low(_ quota: Int64) -> Int64 { quota / 10 * 9 }
    /// Where more is in use half-empty pages are filled anew: three quarters, so that it does not come to an alarm.
    static func defragmentation(_ quota: Int64) -> Int64 { quota / 4 * 3 }
}

extension Executor {
    /// The bytes a put is taken to cost: etcd's estimate for its records (T14).
    package static func cost(of request: PutRequest) -> Int64 {
        Int64(256 + request.key.count + request.value.count)
    }

    /// Refuses what would not fit, raising the alarm (M3), and everything while data is corrupt (M4).
    func admit(cost: Int64) throws(RequestFailure) {
        try refuseIfCorrupt()
        guard !isOutOfSpace else { throw .refused(.noSpace) }
        let isQuotaReached = settings.quotaBytes.map { batch.bytesInUse + cost > $0 } ?? false
        guard batch.isDiskFull || isQuotaReached else { return }
        // An operator may have ended the one for the disk, which is still full.
        try raiseNoSpace(batch.isDiskFull ? .disk : .quota)
        throw .refused(.noSpace)
    }

    /// The alarms that are raised, as stored.
    package var alarms: [AlarmRow] { alarmRegistry.rows }

    /// Whether NOSPACE is raised: then nothing that makes the store grow is written (M3).
    package var isOutOfSpace: Bool { alarmRegistry.isRaised(.noSpace) }

    /// Whether data is corrupt: then nothing is written but alarms (M4).
    var isCorrupt: Bool { alarmRegistry.isRaised(.corrupt) }

    /// Whether NOSPACE is raised because of the quota, and goes by itself.
    var hasQuotaAlarm: Bool { alarmRegistry.isRaisedByQuota }

    func refuseIfCorrupt() throws(RequestFailure) {
        guard !isCorrupt else { throw .refused(.corrupt) }
    }

    /// Whether the alarm that the quota raised has lost its cause.
    ///
    /// - Parameter bytesInUse: of the published state.
    func isQuotaAlarmOver(bytesInUse: Int64) -> Bool {
        guard hasQuotaAlarm else { return false }
        guard let quota = settings.quotaBytes else { return true }
        return bytesInUse <= QuotaThresholds.low(quota)
    }

    /// Raises NOSPACE for this member, for a cause that can go.
    func raiseNoSpace(_ cause: NoSpaceCause) throws(RequestFailure) {
        try storing { () throws(StorageError) in try alarmRegistry.raiseNoSpace(cause) }
    }

    /// Ends what was raised for a cause; the alarm goes unless it has another one.
    func clearNoSpace(_ cause: NoSpaceCause) throws(RequestFailure) {
        try storing { () throws(StorageError) in try alarmRegistry.clearNoSpace(cause) }
    }
}
