// LineWriter.swift: lines on their way to one output, on a thread of their own.
// Belongs here: the bounded buffer, the count of what did not fit, the thread. Never here: what a line says
// (LogLine.swift, AuditRecord.swift), files (RotatingFile.swift).
// A slow disk, or a reader that has stopped, must not stop the server: a line that does not fit is dropped and
// counted, and once there is room again a line says how many are missing.

internal import Glibc
internal import Machine
internal import Settings
internal import Storage
internal import Synchronization

/// Writes whole lines to one output, in their order; any thread may hand them over.
final class LineWriter: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var; `file` belongs to the thread once it runs.
    private let monitor = Monitor()
    private let arrived = MonitorCondition()
    private let ended = MonitorCondition()
    private var waiting: [[UInt8]] = []
    private var waitingBytes = 0
    /// Lines that did not fit since the thread last took what waits.
    private var recentDrops: UInt64 = 0
    /// Told why the file could not be opened anew; nil if nobody asked for that.
    private var reopenFailureHandler: (@Sendable (String) -> Void)?
    private var isStopping = false
    private var hasEnded = false
    private let dropped = Atomic<UInt64>(0)
    private let waitingBytesMax: Int
    /// What one call writes at most, unless a line is longer.
    private let chunkBytesMax: Int
    private let descriptor: Int32
    private let file: RotatingFile?
    private let makeDropNotice: @Sendable (UInt64) -> [UInt8]
    private let failed: @Sendable (String) -> Void

    /// Opens the output and starts the thread, which runs until `finish`.
    ///
    /// - Parameters:
    ///   - waitingBytesMax: how many bytes may wait; one line may, however long it is.
    ///   - makeDropNotice: the line in place of so many others.
    ///   - failed: told, on the thread, why lines are lost; once until it works again.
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
            (descriptor, file, chunkBytesMax) = (STDERR_FILENO, nil, Self.pipeBytesMax)
        case .standardOutput:
            (descriptor, file, chunkBytesMax) = (STDOUT_FILENO, nil, Self.pipeBytesMax)
        case .file(let path):
            (descriptor, file) = (-1, try RotatingFile(path, rotation: rotation))
            chunkBytesMax = min(Self.fileBytesMax, rotation.bytesMax ?? .max)
        }
        // Nobody joins it: one that hangs in a call must not keep the process.
        _ = SystemThread { [self] in run() }
    }

    /// Lines that did not reach the output since the start.
    var droppedLines: UInt64 { dropped.load(ordering: .relaxed) }

    /// Hands over a line, which ends with a newline; never waits for the output.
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
        if isFirst { arrived.signal() }
    }

    /// Opens the file anew, after it was moved away: lines handed over from now on go into the new one.
    ///
    /// - Parameter failed: told, on the thread, why that is impossible; the old file stays open then.
    func reopen(failed: @escaping @Sendable (String) -> Void) {
        monitor.lock()
        reopenFailureHandler = failed
        monitor.unlock()
        arrived.signal()
    }

    /// Tells the thread to end once nothing waits any more.
    func finish() {
        monitor.lock()
        isStopping = true
        monitor.unlock()
        arrived.signal()
    }

    /// Waits until the thread has ended after `finish`; one caller at a time.
    ///
    /// - Parameter deadline: of the monotonic clock, in nanoseconds.
    /// - Returns: false if lines still waited at that moment.
    func waitForEnd(until deadline: UInt64) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !hasEnded, MonotonicClock.nanoseconds < deadline {
            ended.wait(monitor, untilNanoseconds: deadline)
        }
        return hasEnded
    }

    private func run() {
        var lines: [[UInt8]] = []
        var unreportedDrops: UInt64 = 0
        var isFailing = false
        while true {
            lines.removeAll(keepingCapacity: true)
            monitor.lock()
            while waiting.isEmpty, reopenFailureHandler == nil, !isStopping { arrived.wait(monitor) }
            if waiting.isEmpty, reopenFailureHandler == nil {
                hasEnded = true
                monitor.unlock()
                ended.signal()
                return
            }
            swap(&lines, &waiting)
            waitingBytes = 0
            unreportedDrops += recentDrops
            recentDrops = 0
            let reopenFailed = reopenFailureHandler
            reopenFailureHandler = nil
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

    /// Writes lines, then how many are missing; false if the output did not take everything.
    private func output(_ lines: [[UInt8]], unreportedDrops: inout UInt64, wasFailing: Bool) -> Bool {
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

    /// What a pipe takes in one piece, so that no other writer's lines come between (PIPE_BUF, pipe(7)).
    private static let pipeBytesMax = 4096
    private static let fileBytesMax = 256 << 10

    private func put(_ bytes: [UInt8]) -> Bool {
        file?.write(bytes) ?? (RotatingFile.writeAll(bytes, to: descriptor) == bytes.count)
    }
}
