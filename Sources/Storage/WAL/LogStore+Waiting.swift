// LogStore+Waiting.swift: blocks the log's writer and housekeeper threads until they have work.
// Belongs here: their wake-up conditions. Never here: the threads (LogWriter.swift), the work itself.

extension LogStore {
    /// Whether a queued write must be flushed now; `monitor` is held.
    var isFlushDue: Bool { submitted.savedTicket < (isStopping ? submitted.lastTicket : dueTicket) }

    /// Waits until there is something to flush; false when stopping and all is written.
    package func waitForWork() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isFlushDue && failure == nil {
            if isStopping { return false }
            workArrived.wait(monitor)
        }
        return true
    }

    /// Waits after a disk-full error until a retry is due; returns false when stopping.
    package func waitForSpace() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isRetryDue && !isStopping && failure == nil { workArrived.wait(monitor) }
        return !isStopping
    }

    /// Waits until a segment file must be preallocated or reclaimed; false when stopping.
    package func waitForHousekeeping() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isHousekeepingRequested && failure == nil {
            if isStopping { return false }
            housekeepingDue.wait(monitor)
        }
        isHousekeepingRequested = false
        return !isStopping
    }

    /// Asks the writer and housekeeper threads to exit.
    package func stopThreads() {
        monitor.lock()
        defer { monitor.unlock() }
        isStopping = true
        workArrived.signal()
        housekeepingDue.signal()
    }
}
