// AuditLog.swift: the output of the audit log, and error reports when lines are lost.
// Belongs here: limits and failures. Never here: line content (AuditRecord.swift), buffering (LineWriter.swift).

internal import Machine
internal import Member
internal import Settings
internal import Storage

/// The audit log of the process; any thread may write.
final class AuditLog: Sendable {
    /// The buffer limit: about 30,000 lines of 300 bytes.
    static let waitingBytesMax = 8 << 20

    private let writer: LineWriter
    private let failed: @Sendable (String) -> Void

    /// Opens the output and starts the writer thread; creates the file's directory if it is missing.
    ///
    /// - Parameter failed: called on any thread with the reason for lost lines, once per outage.
    init(
        _ output: LogOutput, rotation: Rotation, failed: @escaping @Sendable (String) -> Void
    ) throws(FileFailure) {
        if case .file(let path) = output { try Self.makeDirectory(of: path) }
        self.failed = failed
        writer = try LineWriter(
            output, rotation: rotation, waitingBytesMax: Self.waitingBytesMax,
            makeDropNotice: { count in AuditRecord.missing(count) },
            failed: { reason in failed("the audit log cannot be written: \(reason)") })
    }

    deinit {
        writer.finish()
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
    var droppedLines: UInt64 { writer.droppedLines }

    /// Queues a line, which must end with a newline.
    func write(_ line: [UInt8]) {
        writer.write(line)
    }

    func leaseExpired(_ expiry: LeaseExpiry) {
        write(AuditRecord.expired(expiry, at: .now()))
    }

    /// Reopens the file after external log rotation.
    func reopen() {
        writer.reopen { [failed] reason in
            failed("the audit log cannot be reopened; still writing to the old file: \(reason)")
        }
    }

    /// Stops accepting lines and flushes the buffer, waiting at most `nanoseconds`.
    func stop(within nanoseconds: UInt64 = LogLimits.flushTimeoutNanoseconds) {
        writer.finish()
        let deadline = MonotonicClock.nanoseconds + nanoseconds
        guard !writer.waitForEnd(until: deadline) else { return }
        failed("the audit log's last lines are lost: its output did not accept them in time")
    }
}
