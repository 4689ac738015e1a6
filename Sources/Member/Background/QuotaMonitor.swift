// QuotaMonitor.swift: whether operators were told that the quota is near.
// Belongs here: when they are told again. Never here: what the quota forbids (Executor+Space.swift).

/// Watches how much of the quota is in use.
struct QuotaMonitor {
    private var isNear = false

    /// Whether the quota has come near since this was asked last.
    ///
    /// That is once more than eight tenths are in use, and again only after it was less than seven.
    mutating func crossesWarningThreshold(_ quota: Int64, bytesInUse: Int64) -> Bool {
        let wasNear = isNear
        isNear = bytesInUse > quota / 10 * (wasNear ? 7 : 8)
        return isNear && !wasNear
    }
}
