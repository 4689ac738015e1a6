// RecentEvents.swift: the last log lines, kept in memory for `martlet status --bundle`.
// Belongs here: which lines and fields are kept. Never here: the log's outputs (LogSink.swift).
// Every field is dropped unless it is listed here, because fields can hold keys, users and queries.

internal import DequeModule
internal import Formatting
internal import Logging
internal import Machine
internal import Synchronization

final class RecentEvents: Sendable {
    private static let linesMax = 300
    private static let lineBytesMax = 500
    private static let publicFields: Set<String> = [
        "cluster", "member", "leader", "term", "index", "revision", "took", "version", "count",
    ]

    private let kept = Mutex(Deque<String>())

    /// The oldest first.
    var lines: [String] { kept.withLock { Array($0) } }

    func add(
        _ level: Logger.Level, _ message: String,
        _ fields: [(name: String, value: Logger.Metadata.Value)]
    ) {
        guard level >= .info else { return }
        let shown = fields.filter { Self.publicFields.contains($0.name) }.map {
            " \($0.name)=\($0.value)"
        }
        let line =
            "\(Units.time(seconds: WallClock.secondsSince1970)) \(level) \(message)\(shown.joined())"
        let bounded = String(decoding: line.utf8.prefix(Self.lineBytesMax), as: UTF8.self)
        kept.withLock { lines in
            if lines.count == Self.linesMax { lines.removeFirst() }
            lines.append(bounded)
        }
    }
}
