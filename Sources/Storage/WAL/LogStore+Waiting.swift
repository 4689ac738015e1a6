// LogStore+Waiting.swift: where the two threads of a log wait until there is something to do.
// Belongs here: what wakes them. Never here: the threads (LogWriter.swift of Machine), the work itself.

extension LogStore {
    /// Waits until there is something to flush; false when stopping and all is written.
    package func waitForWork() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while queuedBytes == 0 && failure == nil {
            if isStopping { return false }
            workArrived.wait(monitor)
        }
        return true
    }

    /// Waits for news after a full disk: more space, another try asked for; false when stopping.
    package func waitForSpace() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isRetryDue && !isStopping && failure == nil { workArrived.wait(monitor) }
        return !isStopping
    }

    /// Waits until housekeeping is due; false when stopping.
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

    /// Tells both threads to end.
    package func stopThreads() {
        monitor.lock()
        defer { monitor.unlock() }
        isStopping = true
        workArrived.signal()
        housekeepingDue.signal()
    }
}
