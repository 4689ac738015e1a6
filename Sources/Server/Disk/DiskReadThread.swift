// DiskReadThread.swift: a thread that performs blocking disk reads for the replica's thread.
// Belongs here: passing reads to the thread, and the hang timeout. Never here: which reads need it (TimedDisk).
// Why: on a busy disk, one read of a page can take longer than the other members wait for a heartbeat.

internal import Machine
internal import Storage

/// Reads one file for one caller at a time.
final class DiskReadThread: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `state`. The caller does not touch a buffer until its read has ended.
    private enum State {
        case idle
        case requested(UnsafeMutableRawBufferPointer, offset: UInt64)
        case finished(Result<Int, DiskError>)
        case stopped
    }

    private let file: any DiskFile
    private let monitor = Monitor()
    private let requested = MonitorCondition()
    private let finished = MonitorCondition()
    private var state = State.idle

    private static let intervalNanoseconds: UInt64 = 20_000_000
    /// Maximum `whileWaiting` calls per read (1 s); then the disk counts as hung and heartbeats stop, causing failover.
    static let callsMax = 50

    /// Starts the thread, which runs until `stop`.
    init(_ file: any DiskFile) {
        self.file = file
        Worker("replica reader").start { [self] in serve() }
    }

    /// Stops the thread; no read may be in progress.
    func stop() {
        monitor.withLock { state = .stopped }
        requested.signal()
    }

    /// Reads like `DiskFile.read`, and calls `whileWaiting` at short intervals until the read ends or seems hung.
    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, whileWaiting: () -> Void
    ) throws(DiskError) -> Int {
        monitor.lock()
        defer { monitor.unlock() }
        state = .requested(buffer, offset: offset)
        requested.signal()
        var callsLeft = Self.callsMax
        while true {
            if callsLeft > 0 {
                finished.wait(
                    monitor, untilNanoseconds: MonotonicClock.nanoseconds + Self.intervalNanoseconds
                )
            } else {
                // `BlockageDetector` recognizes a thread that uses no CPU time at all.
                finished.wait(monitor)
            }
            if case .finished(let result) = state {
                state = .idle
                return try result.get()
            }
            guard callsLeft > 0 else { continue }
            callsLeft -= 1
            // The monitor stays locked, so the end of the read cannot be missed.
            whileWaiting()
        }
    }

    private func serve() {
        monitor.lock()
        defer { monitor.unlock() }
        while true {
            switch state {
            case .stopped: return
            case .idle, .finished: requested.wait(monitor)
            case .requested(let buffer, let offset):
                monitor.unlock()
                let result = Result { () throws(DiskError) in
                    try file.read(into: buffer, at: offset)
                }
                monitor.lock()
                state = .finished(result)
                finished.signal()
            }
        }
    }
}
