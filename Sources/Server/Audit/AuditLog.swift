// AuditLog.swift: the audit log of the process: where it goes, and what is said when it loses lines.
// Belongs here: its bounds and its failures. Never here: what a line says (AuditRecord.swift), the buffer and
// the thread (LineWriter.swift).

internal import Machine
internal import Member
internal import Settings
internal import Storage

/// The audit log of the process; any thread may write.
final class AuditLog: Sendable {
    /// Lines that wait, in bytes; at some 300 bytes a line these are 30,000.
    static let waitingBytesMax = 8 << 20

    private let writer: LineWriter
    private let failed: @Sendable (String) -> Void

    /// Opens the output and starts the thread; the directory of a file is made if it is missing.
    ///
    /// - Parameter failed: told, on any thread, why lines are lost; once until it works again.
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
        let (disk, directory) = (PosixDisk(), DataDirectory.parent(of: path))
        do throws(DiskError) {
            // Asked first: on NFS making one that is there can fail for want of rights.
            if try !disk.exists(directory) { try disk.createDirectory(directory) }
        } catch {
            throw FileFailure(description: "\(error)")
        }
    }

    /// Lines that did not reach the output since the start.
    var droppedLines: UInt64 { writer.droppedLines }

    /// Hands over a line, which ends with a newline.
    func write(_ line: [UInt8]) {
        writer.write(line)
    }

    /// Writes down that the time of a lease was over.
    func leaseExpired(_ expiry: LeaseExpiry) {
        write(AuditRecord.expired(expiry, at: .now()))
    }

    /// Opens the file anew, after it was moved away.
    func reopen() {
        writer.reopen { [failed] reason in
            failed("the audit log cannot be reopened; still writing to the old file: \(reason)")
        }
    }

    /// Writes what waits, and takes no more; gives up on an output that needs longer.
    func stop(within nanoseconds: UInt64 = LogLimits.flushTimeoutNanoseconds) {
        writer.finish()
        let deadline = MonotonicClock.nanoseconds + nanoseconds
        guard !writer.waitForEnd(until: deadline) else { return }
        failed("the audit log's last lines are lost: its output did not accept them in time")
    }
}
