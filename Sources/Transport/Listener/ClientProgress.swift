// ClientProgress.swift: decides whether a client is too slow for the memory that it holds.
// Belongs here: that rule. Never here: when clients are checked (LoopContext+Memory.swift).
// The rule counts checks instead of elapsed time, so a stall of the event loop is not blamed on clients.

/// The progress of one call or connection while memory is short.
struct ClientProgress {
    /// Total bytes received from or written to the client.
    var movedBytes = 0
    private var markedBytes = 0
    private var lastCheck: Int64?
    private var idleChecks = 0

    /// Four checks take about one second.
    private static let idleChecksMax = 4

    /// Whether the client transferred less than a quarter of the bytes it holds during the last `idleChecksMax` checks.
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
