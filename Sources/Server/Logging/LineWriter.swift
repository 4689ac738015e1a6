// LineWriter.swift: buffers log lines for one output, and writes them on a dedicated thread.
// Belongs here: the bounded buffer, the count of dropped lines, the thread. Never here: the content of lines
// (LogLine.swift, AuditRecord.swift), files (RotatingFile.swift).
// A slow disk or a stalled reader must not block the server. A line that does not fit in the buffer is dropped, and a
// later line reports how many were dropped.

internal import Glibc
internal import Machine
internal import Offline
internal import Settings
internal import Storage
internal import Synchronization

/// Writes whole lines to one output, in order; thread-safe.
final class LineWriter: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var; `file` belongs to the thread once it runs.
    private let monitor = Monitor()
    private var waiting: [[UInt8]] = []
    private var waitingBytes = 0
    /// Lines dropped since the thread last emptied the buffer.
    private var recentDrops: UInt64 = 0
    /// Called if reopening the file fails; non-nil only while a reopen is pending.
    private var reopenFailureHandler: (@Sendable (String) -> Void)?
    private let worker = Worker("line writer")
    private let dropped = Atomic<UInt64>(0)
    private let waitingBytesMax: Int
    /// Maximum bytes per write call, unless a single line is longer.
    private let chunkBytesMax: Int
    private let descriptor: Int32
    private let file: RotatingFile?
    private let makeDropNotice: @Sendable (UInt64) -> [UInt8]
    private let failed: @Sendable (String) -> Void

    /// Opens the output and starts the thread, which runs until `finish`.
    ///
    /// - Parameters:
    ///   - waitingBytesMax: the buffer's capacity; an empty buffer accepts one line of any length.
    ///   - makeDropNotice: builds the line that reports a number of dropped lines.
    ///   - failed: called on the writer thread with the reason for a write failure; once until writes succeed again.
    init(
        _ output: LogOutput, rotation: Rotation, waitingBytesMax: Int,
        makeDropNotice: @escaping @Sendable (UInt64) -> [UInt8],
        failed: @escaping @Sendable (String) -> Void
    ) throws(FileFailure) {
        self.waitingBytesMax = waitingBytesMax
        self.makeDropNotice = makeDropNotice
        self.failed = failed
        switch output {
        case .standardError:
            descriptor = STDERR_FILENO
            file = nil
            chunkBytesMax = Self.pipeBytesMax
        case .standardOutput:
            descriptor = STDOUT_FILENO
            file = nil
            chunkBytesMax = Self.pipeBytesMax
        case .file(let path):
            descriptor = -1
            file = try RotatingFile(path, rotation: rotation)
            chunkBytesMax = min(Self.fileBytesMax, rotation.bytesMax ?? .max)
        }
        worker.start { [self] in run() }
    }

    /// Lines that did not reach the output since the start.
    var droppedLines: UInt64 { dropped.load(ordering: .relaxed) }

    /// Queues a line, which must end with a newline; never blocks on the output.
    func write(_ line: [UInt8]) {
        monitor.lock()
        let isFirst = waiting.isEmpty
        let fits = isFirst || waitingBytes + line.count <= waitingBytesMax
        if fits {
            waiting.append(line)
            waitingBytes += line.count
        } else {
            recentDrops += 1
        }
        monitor.unlock()
        if !fits { dropped.wrappingAdd(1, ordering: .relaxed) }
        if isFirst { worker.wake() }
    }

    /// Reopens the file after external rotation; lines queued from now on go to the new file.
    ///
    /// - Parameter failed: called on the writer thread if reopening fails; the old file then stays open.
    func reopen(failed: @escaping @Sendable (String) -> Void) {
        monitor.withLock { reopenFailureHandler = failed }
        worker.wake()
    }

    /// Asks the thread to exit once the buffer is empty.
    func finish() { worker.cancel() }

    /// Waits for the thread to exit after `finish`.
    ///
    /// - Parameter deadline: monotonic time in nanoseconds.
    /// - Returns: false if lines were still unwritten at the deadline.
    func waitForEnd(until deadline: UInt64) -> Bool {
        let now = MonotonicClock.nanoseconds
        return worker.join(withinMilliseconds: (max(deadline, now) - now) / 1_000_000 + 1)
    }

    private func run() {
        var lines: [[UInt8]] = []
        var unreportedDrops: UInt64 = 0
        var isFailing = false
        while true {
            lines.removeAll(keepingCapacity: true)
            // Read first, so that the lines which were queued before `finish` are still written.
            let isFinishing = worker.stopping.isTriggered
            monitor.lock()
            if waiting.isEmpty, reopenFailureHandler == nil {
                monitor.unlock()
                if isFinishing { return }
                _ = worker.wait()
                continue
            }
            swap(&lines, &waiting)
            waitingBytes = 0
            unreportedDrops += recentDrops
            recentDrops = 0
            let reopenFailed = reopenFailureHandler.take()
            monitor.unlock()
            if let reopenFailed { reopenFile(reopenFailed) }
            isFailing = !output(lines, unreportedDrops: &unreportedDrops, wasFailing: isFailing)
        }
    }

    private func reopenFile(_ failed: @Sendable (String) -> Void) {
        do throws(FileFailure) {
            try file?.reopen()
        } catch {
            failed(error.description)
        }
    }

    /// Writes the lines, then a drop notice if needed; returns false if any write failed.
    private func output(_ lines: [[UInt8]], unreportedDrops: inout UInt64, wasFailing: Bool) -> Bool
    {
        var failure: Int32?
        var start = 0
        while start < lines.count {
            var chunk = lines[start]
            var end = start + 1
            while end < lines.count, chunk.count + lines[end].count <= chunkBytesMax {
                chunk += lines[end]
                end += 1
            }
            if !put(chunk) {
                failure = errno
                unreportedDrops += UInt64(end - start)
                dropped.wrappingAdd(UInt64(end - start), ordering: .relaxed)
            }
            start = end
        }
        if unreportedDrops > 0 {
            if put(makeDropNotice(unreportedDrops)) { unreportedDrops = 0 } else { failure = errno }
        }
        if let failure, !wasFailing { failed(String(cString: strerror(failure))) }
        return failure == nil
    }

    /// The largest atomic write to a pipe, so that lines of other writers do not interleave (PIPE_BUF, pipe(7)).
    private static let pipeBytesMax = 4096
    private static let fileBytesMax = 256 << 10

    private func put(_ bytes: [UInt8]) -> Bool {
        file?.write(bytes) ?? (Console.writeAll(bytes, to: descriptor) == bytes.count)
    }
}
