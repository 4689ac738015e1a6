// AuditLog.swift: the output of the audit log, and error reports when lines are lost.
// Belongs here: limits and failures. Never here: line content (AuditRecord.swift), buffering (LineWriter.swift).

internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Synchronization

/// The audit log of the process; any thread may write.
final class AuditLog: Sendable {
    /// The buffer limit: about 30,000 lines of 300 bytes.
    static let waitingBytesMax = 8 << 20

    private struct State {
        var output: LogOutput?
        var writer: LineWriter?
        /// The lines that earlier writers have lost.
        var droppedLines: UInt64 = 0
    }

    private let state = Mutex(State())
    private let hasWriter = Atomic(false)
    private let rotation: Rotation
    private let failed: @Sendable (String) -> Void

    /// - Parameters:
    ///   - output: nil for a log that is off until `follow` turns it on.
    ///   - failed: called on any thread with the reason for lost lines, once per outage.
    init(
        _ output: LogOutput?, rotation: Rotation, failed: @escaping @Sendable (String) -> Void
    ) throws(FileFailure) {
        self.rotation = rotation
        self.failed = failed
        try follow(output)
    }

    deinit {
        writer?.finish()
    }

    var isOn: Bool { hasWriter.load(ordering: .relaxed) }

    private var writer: LineWriter? { state.withLock { $0.writer } }

    /// Opens another output, and creates a file's directory if it is missing; only one thread at a time may call this.
    func follow(_ output: LogOutput?) throws(FileFailure) {
        guard output != state.withLock({ $0.output }) else { return }
        if case .file(let path) = output { try Self.makeDirectory(of: path) }
        let next = try output.map { [failed] (output) throws(FileFailure) in
            try LineWriter(
                output, rotation: rotation, waitingBytesMax: Self.waitingBytesMax,
                makeDropNotice: { count in AuditRecord.missing(count) },
                failed: { reason in failed("the audit log cannot be written: \(reason)") })
        }
        let former = state.withLock { state in
            state.output = output
            state.droppedLines += state.writer?.droppedLines ?? 0
            return exchange(&state.writer, with: next)
        }
        hasWriter.store(next != nil, ordering: .relaxed)
        former?.finish()
    }

    private static func makeDirectory(of path: String) throws(FileFailure) {
        let disk = PosixDisk()
        let directory = DataDirectory.parent(of: path)
        do throws(DiskError) {
            // Check first: on NFS, creating an existing directory can fail with a permission error.
            if try !disk.exists(directory) { try disk.createDirectory(directory) }
        } catch {
            throw FileFailure(description: "\(error)")
        }
    }

    /// Lines that did not reach the output since the start.
    var droppedLines: UInt64 { state.withLock { $0.droppedLines + ($0.writer?.droppedLines ?? 0) } }

    /// Queues a line, which must end with a newline.
    func write(_ line: [UInt8]) {
        writer?.write(line)
    }

    func leaseExpired(_ expiry: LeaseExpiry) {
        if isOn { write(AuditRecord.expired(expiry, at: .now())) }
    }

    /// Reopens the file after external log rotation.
    func reopen() {
        writer?.reopen { [failed] reason in
            failed("the audit log cannot be reopened; still writing to the old file: \(reason)")
        }
    }

    /// Stops accepting lines and flushes the buffer, waiting at most `nanoseconds`.
    func stop(within nanoseconds: UInt64 = LogLimits.flushTimeoutNanoseconds) {
        guard let writer else { return }
        writer.finish()
        let deadline = MonotonicClock.nanoseconds + nanoseconds
        guard !writer.waitForEnd(until: deadline) else { return }
        failed("the audit log's last lines are lost: its output did not accept them in time")
    }
}
