// LogSink.swift: the open outputs of the log.
// Belongs here: fan-out and shutdown. Never here: formatting (LogLine.swift), buffers and threads (LineWriter.swift).
// Each output has its own thread, so a stalled output blocks neither the server nor other outputs.

internal import Glibc
internal import Logging
internal import Machine
internal import Settings
internal import Storage
internal import Synchronization

final class LogSink: Sendable {
    private let writers: [LineWriter]
    /// For each writer, whether it writes to systemd's journal, which reads each line's priority from a prefix.
    private let isJournal: [Bool]
    private let lastError = Mutex<(message: String, nanoseconds: UInt64)?>(nil)
    /// Shared by every logger that writes to these outputs.
    let memberNames = MemberNames()
    let recentEvents = RecentEvents()

    /// Opens all outputs; files are opened for appending, and created with mode 0600.
    ///
    /// - Parameter format: the format of the notice about dropped lines.
    init(
        _ outputs: [LogOutput], format: LogFormat = .json, rotation: Rotation = .never
    ) throws(ConfigurationError) {
        var opened: [LineWriter] = []
        do throws(FileFailure) {
            for output in outputs {
                // Write failures are not logged, because the message would go to the failing output.
                let writer = try LineWriter(
                    output, rotation: rotation, waitingBytesMax: LogLimits.waitingBytesMax,
                    makeDropNotice: { count in LogSink.dropNotice(count, format) },
                    failed: { _ in })
                opened.append(writer)
            }
        } catch {
            for writer in opened { writer.finish() }
            throw .conflict(text: "--log-outputs: \(error)")
        }
        writers = opened
        isJournal = outputs.map(LogSink.isJournal)
    }

    deinit {
        for writer in writers { writer.finish() }
    }

    var droppedLines: UInt64 { writers.reduce(0) { $0 + $1.droppedLines } }

    /// Queues a line for every output; never blocks on an output.
    func write(_ line: [UInt8], level: Logger.Level = .info) {
        for (writer, isJournal) in zip(writers, isJournal) {
            writer.write(isJournal ? Array("<\(LogSink.priority(of: level))>".utf8) + line : line)
        }
    }

    /// Remembers an error message for the member's status report.
    func noteError(_ message: String) {
        lastError.withLock { $0 = (String(message.prefix(300)), MonotonicClock.nanoseconds) }
    }

    /// The message of the last error, if it was logged within a minute.
    var recentError: String? {
        lastError.withLock { $0 }.flatMap {
            MonotonicClock.nanoseconds - $0.nanoseconds < 60_000_000_000 ? $0.message : nil
        }
    }

    /// Whether an output is the stream that JOURNAL_STREAM names; the variable may be inherited without the stream.
    private static func isJournal(_ output: LogOutput) -> Bool {
        if case .file = output { return false }
        var status = stat()
        guard fstat(output == .standardError ? STDERR_FILENO : STDOUT_FILENO, &status) == 0 else {
            return false
        }
        return ProcessArguments.environment["JOURNAL_STREAM"] == "\(status.st_dev):\(status.st_ino)"
    }

    /// The syslog(3) priority of a level.
    private static func priority(of level: Logger.Level) -> Int {
        switch level {
        case .trace, .debug: 7
        case .info, .notice: 6
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }

    /// Reopens the files after external rotation; later lines go to the new files.
    ///
    /// - Parameter failed: called on a writer thread if a file cannot be reopened.
    func reopen(failed: @escaping @Sendable (String) -> Void) {
        for writer in writers { writer.reopen(failed: failed) }
    }

    /// Flushes buffered lines and stops the writers, waiting at most `nanoseconds` in total.
    func stop(within nanoseconds: UInt64 = LogLimits.flushTimeoutNanoseconds) {
        for writer in writers { writer.finish() }
        let deadline = MonotonicClock.nanoseconds + nanoseconds
        for writer in writers { _ = writer.waitForEnd(until: deadline) }
    }

    private static func dropNotice(_ count: UInt64, _ format: LogFormat) -> [UInt8] {
        LogLine.encode(
            format, level: .warning, time: .now(),
            message: "log lines are missing: this output did not accept them",
            fields: [(name: "count", value: .string("\(count)"))])
    }
}
