// LoggedLines.swift: what a part under test logs, kept in memory.
// Belongs here: gathering. Never here: levels, formats and outputs (LoggingTests.swift).

import Logging
import Synchronization

/// The lines of one logger.
final class LoggedLines: Sendable {
    private let stored = Mutex<[String]>([])

    /// Each as its message, then its metadata as `key=value`, sorted by key.
    var all: [String] { stored.withLock { $0 } }

    /// Writes to this from `info` on.
    var logger: Logger { Logger(label: "test") { _ in Handler(lines: self) } }

    private func add(_ event: LogEvent) {
        let fields = (event.metadata ?? [:]).map { "\($0.key)=\($0.value)" }.sorted()
        let line = ([event.message.description] + fields).joined(separator: " ")
        stored.withLock { $0.append(line) }
    }

    private struct Handler: LogHandler {
        let lines: LoggedLines
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]
        var metadataProvider: Logger.MetadataProvider?

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { lines.add(event) }
    }
}
