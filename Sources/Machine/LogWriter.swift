// LogWriter.swift: the two threads of a log: one saves what is queued, one prepares segments.
// Belongs here: threads, waiting, reporting. Never here: the work itself (LogStore).
// The writer sleeps on a condition; while a sync runs, new work gathers and is the next group.

package import Storage

/// Runs `flush` and `housekeep` of a log on threads of its own until stopped.
///
/// Owned by whoever started it, who calls `stop` before letting it go.
package final class LogWriter: Sendable {
    private let store: LogStore
    private let threads: [SystemThread]

    /// Starts the threads.
    ///
    /// - Parameter report: called on the log's threads, in order for the saves; it must not wait
    ///   for long.
    package init(store: LogStore, report: @escaping @Sendable (LogReport) -> Void) {
        self.store = store
        threads = [
            SystemThread { Self.write(store, report) },
            SystemThread { Self.runHousekeeping(store, report) },
        ]
    }

    /// Saves what is queued, seals the log, ends the threads and waits for them.
    package func stop() {
        store.stopThreads()
        for thread in threads { thread.join() }
    }

    private static func write(_ store: LogStore, _ report: (LogReport) -> Void) {
        while true {
            do throws(StorageError) {
                guard store.waitForWork() else {
                    try store.seal()
                    return
                }
                if let ticket = try store.flush() { report(.saved(through: ticket)) }
            } catch .disk(let error) where error.isTransient {
                report(.full(error))
                guard store.waitForSpace() else { return }
            } catch {
                report(.failed(error))
                return
            }
        }
    }

    private static func runHousekeeping(_ store: LogStore, _ report: (LogReport) -> Void) {
        while store.waitForHousekeeping() {
            do throws(StorageError) {
                try store.housekeep()
            } catch .disk(let error) where error.isTransient {
                report(.full(error))
            } catch {
                // The log is shut now, and the writer, which that woke, reports it.
                return
            }
        }
    }
}
