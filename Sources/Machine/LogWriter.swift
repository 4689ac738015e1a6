// LogWriter.swift: the log's two threads: one persists queued writes, the other prepares segments.
// Belongs here: threads, waiting, reporting. Never here: the work itself (LogStore).
// The writer waits on a condition variable. Writes that arrive during an fsync form the next group commit.

package import Storage

/// Runs a log's `flush` and `housekeep` on dedicated threads; the owner must call `stop` before releasing it.
package final class LogWriter: Sendable {
    private let store: LogStore
    private let threads: [SystemThread]

    /// Starts the threads.
    ///
    /// - Parameter report: called on the log's threads, with saves reported in order; it must not block for long.
    package init(store: LogStore, report: @escaping @Sendable (LogReport) -> Void) {
        self.store = store
        threads = [
            SystemThread("log writer") { Self.write(store, report) },
            SystemThread("log housekeeper") { Self.runHousekeeping(store, report) },
        ]
    }

    /// Persists the queued writes, seals the log, and stops and joins the threads.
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
                // The failure has closed the log and woken the writer thread, which reports the error.
                return
            }
        }
    }
}
