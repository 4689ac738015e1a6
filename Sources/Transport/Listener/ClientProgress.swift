// ClientProgress.swift: decides whether a client has stopped making progress.
// Belongs here: that rule. Never here: when clients are checked (LoopContext+Memory.swift).
// The rule counts checks instead of elapsed time, so a stall of the event loop is not blamed on clients.

/// The progress of one call or connection while memory is short.
struct ClientProgress {
    /// Total bytes received from or written to the client.
    var movedBytes = 0
    private var markedBytes = 0
    private var lastCheck: Int64?
    /// The weighted number of checks since the last progress.
    private var strikes = 0

    /// Checks without progress take 2 s to reach this limit, or 10 s if each finds the network busy.
    ///
    /// On a congested link, TCP's retransmission backoff stalls healthy connections for seconds.
    private static let strikesMax = 40
    private static let strikesPerCheck = (busyNetwork: 1, idleNetwork: 5)

    /// Whether the client has taken too long to transfer `Limits.progressBytesMin`, or a quarter of `bytes` if less.
    ///
    /// - Parameters:
    ///   - bytes: the memory that the client holds.
    ///   - unwritten: the written bytes that the socket has not taken yet.
    ///   - isNetworkBusy: whether earlier output waits for the network, and not for the client.
    mutating func isSlow(
        holding bytes: Int, unwritten: Int = 0, isNetworkBusy: Bool, at now: Int64
    ) -> Bool {
        let movedBytes = movedBytes - unwritten
        let isConsecutive =
            lastCheck.map { now - $0 < 8 * Limits.progressCheckNanoseconds } ?? false
        lastCheck = now
        guard isConsecutive, movedBytes - markedBytes < min(bytes / 4, Limits.progressBytesMin)
        else {
            markedBytes = movedBytes
            strikes = 0
            return false
        }
        strikes +=
            isNetworkBusy ? Self.strikesPerCheck.busyNetwork : Self.strikesPerCheck.idleNetwork
        return strikes >= Self.strikesMax
    }
}
