// QuotaMonitor.swift: decides when to warn that the database is near its quota.
// Belongs here: the warning's thresholds. Never here: enforcing the quota (Executor+Space.swift).

struct QuotaMonitor {
    private var isNear = false

    /// Returns true once when usage rises above 80% of the quota; usage must fall to 70% before that can happen again.
    mutating func crossesWarningThreshold(_ quota: Int64, bytesInUse: Int64) -> Bool {
        let wasNear = isNear
        isNear = bytesInUse > quota / 10 * (wasNear ? 7 : 8)
        return isNear && !wasNear
    }
}
