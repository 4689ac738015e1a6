// ClientProgress.swift: decides whether a client is too slow for the memory that it holds.
// Belongs here: that rule. Never here: when it is asked (LoopContext+Memory.swift).
// It counts checks and not time, so a loop that was blocked blames nobody.

/// The progress of one call or connection while memory is short.
struct ClientProgress {
    /// All bytes that were received from the client, or written for it.
    var movedBytes = 0
    private var markedBytes = 0
    private var lastCheck: Int64?
    private var idleChecks = 0

    /// About one second.
    private static let idleChecksMax = 4

    /// Whether the client has moved less than a quarter of what it holds during the last checks.
    ///
    /// - Parameter unwritten: the written bytes that the socket has not taken yet.
    mutating func isSlow(holding bytes: Int, unwritten: Int = 0, at now: Int64) -> Bool {
        let movedBytes = movedBytes - unwritten
        let isConsecutive =
            lastCheck.map { now - $0 < 8 * Limits.progressCheckNanoseconds } ?? false
        lastCheck = now
        guard isConsecutive, movedBytes - markedBytes < bytes / 4 else {
            (markedBytes, idleChecks) = (movedBytes, 0)
            return false
        }
        idleChecks += 1
        return idleChecks >= Self.idleChecksMax
    }
}
