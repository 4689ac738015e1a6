// RateLimitedWarning.swift: a warning of what may go on for hours: one line a minute.
// Belongs here: how often. Never here: what is warned of.

internal import Logging
internal import Member
internal import Synchronization

/// Warnings of one kind; any thread.
final class RateLimitedWarning: Sendable {
    private let logger: Logger
    private let rate = Mutex(LineRate(linesMax: 1, intervalNanoseconds: 60_000_000_000))

    init(_ logger: Logger) {
        self.logger = logger
    }

    /// Logs it, unless this minute has had its line; the next one tells how many were left out.
    func log(_ message: Logger.Message, _ metadata: Logger.Metadata, at now: Tick) {
        let nanoseconds = Int64(now.milliseconds) * 1_000_000
        guard let suppressed = rate.withLock({ $0.admit(at: nanoseconds) }) else { return }
        var metadata = metadata
        if suppressed > 0 { metadata["lines left out"] = "\(suppressed)" }
        logger.warning(message, metadata: metadata)
    }
}
