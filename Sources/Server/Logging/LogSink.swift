// LogSink.swift: the open outputs of the log. Belongs here: handing each line to all of them, their
// common end. Never here: what a line says (LogLine.swift), buffers and threads (LineWriter.swift).
// Each output has its own thread: one that stalls holds up neither the server nor the others.

internal import Glibc
internal import Logging
internal import Machine
internal import Settings
internal import Storage
internal import Synchronization

/// Where log lines go.
final class LogSink: Sendable {
    private let writers: [LineWriter]
    /// Which of them are systemd's journal, which takes each line's priority from a prefix.
    private let isJournal: [Bool]
    private let lastError = Mutex<(message: String, nanoseconds: UInt64)?>(nil)
    /// Shared by every logger that writes to these outputs.
    let memberNames = MemberNames()

    /// Opens all outputs; files are appended to and made with mode 0600.
    ///
    /// - Parameter format: of the line that tells of dropped ones.
    init(
        _ outputs: [LogOutput], format: LogFormat = .json, rotation: Rotation = .never
    ) throws(ConfigurationError) {
        var opened: [LineWriter] = []
        do throws(FileFailure) {
            for output in outputs {
                // Why an output takes nothing is not told: it would be told to that very output.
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

    /// Lines that an output did not take.
    var droppedLines: UInt64 { writers.reduce(0) { $0 + $1.droppedLines } }

    /// Hands one line to every output; never waits for them.
    func write(_ line: [UInt8], level: Logger.Level = .info) {
        for (writer, isJournal) in zip(writers, isJournal) {
            writer.write(isJournal ? Array("<\(LogSink.priority(of: level))>".utf8) + line : line)
        }
    }

    /// Remembers the message of an error for the member's report.
    func noteError(_ message: String) {
        lastError.withLock { $0 = (String(message.prefix(300)), MonotonicClock.nanoseconds) }
    }

    /// The message of the last error, if it was logged within a minute.
    var recentError: String? {
        lastError.withLock { $0 }.flatMap {
            MonotonicClock.nanoseconds - $0.nanoseconds < 60_000_000_000 ? $0.message : nil
        }
    }

    /// Whether an output is the stream that JOURNAL_STREAM names: a child process inherits the variable alone.
    private static func isJournal(_ output: LogOutput) -> Bool {
        if case .file = output { return false }
        var status = stat()
        guard fstat(output == .standardError ? STDERR_FILENO : STDOUT_FILENO, &status) == 0 else {
            return false
        }
        return ProcessArguments.environment["JOURNAL_STREAM"] == "\(status.st_dev):\(status.st_ino)"
    }

    /// A level as syslog(3) numbers it.
    private static func priority(of level: Logger.Level) -> Int {
        switch level {
        case .trace, .debug: 7
        case .info, .notice: 6
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }

    /// Opens files anew, after they were moved away: lines from now on go into the new ones.
    ///
    /// - Parameter failed: told, on another thread, why a file could not be.
    func reopen(failed: @escaping @Sendable (String) -> Void) {
        for writer in writers { writer.reopen(failed: failed) }
    }

    /// Writes what waits, and takes no more; gives up on outputs that need longer.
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
