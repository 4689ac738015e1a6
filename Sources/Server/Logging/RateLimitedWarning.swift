// RateLimitedWarning.swift: limits a recurring warning to one log line per interval.
// Belongs here: the rate limit. Never here: the text of any warning.

internal import Etcd
internal import Logging
internal import Member
internal import Synchronization

/// Logs warnings of one kind at a limited rate; thread-safe.
final class RateLimitedWarning: Sendable {
    private let logger: Logger
    private let rate: Mutex<LineRate>

    /// - Parameter seconds: the minimum interval between log lines.
    init(_ logger: Logger, seconds: Int64 = 60) {
        self.logger = logger
        rate = Mutex(LineRate(linesMax: 1, intervalNanoseconds: seconds * 1_000_000_000))
    }

    /// Logs the warning at most once per interval; each line reports how many warnings were suppressed before it.
    func log(_ message: Logger.Message, _ metadata: Logger.Metadata, at now: Tick) {
        let nanoseconds = Int64(now.milliseconds) * 1_000_000
        guard let suppressed = rate.withLock({ $0.admit(at: nanoseconds) }) else { return }
        var metadata = metadata
        if suppressed > 0 { metadata["lines left out"] = "\(suppressed)" }
        logger.warning(message, metadata: metadata)
    }
}
