// LogSyncs.swift: lets background writers wait for the WAL sync that is in progress.
// Belongs here: that wait. Never here: how long it may last (PacedDisk.swift).
// Invariant: the WAL never waits for a background writer here, so a hung backup disk cannot stop it.

internal import Machine
internal import Storage

/// Tracks the syncs of one member's WAL, which never overlap.
final class LogSyncs: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    private let monitor = Monitor()
    private let ended = MonitorCondition()
    private var begunCount: UInt64 = 0
    private var endedCount: UInt64 = 0

    /// The number of syncs that have begun.
    var count: UInt64 { monitor.withLock { begunCount } }

    func begin() { monitor.withLock { begunCount += 1 } }

    func end() {
        monitor.withLock { endedCount += 1 }
        ended.broadcast()
    }

    /// Waits for the running sync, if any, but not for later ones, which would starve the caller under load.
    func awaitRunning(nanosecondsMax: UInt64) {
        monitor.lock()
        defer { monitor.unlock() }
        let awaited = begunCount
        let deadline = MonotonicClock.nanoseconds + nanosecondsMax
        while endedCount < awaited, MonotonicClock.nanoseconds < deadline {
            ended.wait(monitor, untilNanoseconds: deadline)
        }
    }
}
