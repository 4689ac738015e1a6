// PeerFailureThrottle.swift: which failures are reported, so that one broken member does not fill the log.
// Belongs here: counting per key and time. Never here: what a failure is.
// Bounded: of more keys than are kept, the one reported longest ago is forgotten.

import Synchronization

/// Counts failures by a key, and says when one is to be reported.
package final class PeerFailureThrottle: Sendable {
    private struct Entry {
        var key: String
        /// When the present interval began, and how many failures of it were reported.
        var intervalStart: Int64
        var reported: Int
        /// Failures that were not.
        var suppressed: Int
    }

    private let intervalNanoseconds: Int64
    private let reportsMax: Int
    private let entries = Mutex<[Entry]>([])

    /// - Parameter reportsMax: so many failures of one key are reported in an interval.
    package init(intervalNanoseconds: Int64, reportsMax: Int = 1) {
        self.intervalNanoseconds = intervalNanoseconds
        self.reportsMax = reportsMax
    }

    /// Counts a failure; the failures since the last report when one is due now, else nil.
    package func count(_ key: String, at now: Int64) -> Int? {
        entries.withLock { entries in
            guard let index = entries.firstIndex(where: { $0.key == key }) else {
                if entries.count == PeerBounds.failureAddressesMax {
                    entries.removeFirst()
                }
                entries.append(Entry(key: key, intervalStart: now, reported: 1, suppressed: 0))
                return 1
            }
            var entry = entries[index]
            if now - entry.intervalStart >= intervalNanoseconds {
                (entry.intervalStart, entry.reported) = (now, 0)
            }
            guard entry.reported < reportsMax else {
                entries[index].suppressed += 1
                return nil
            }
            let count = entry.suppressed + 1
            entry.suppressed = 0
            entry.reported += 1
            // The end of the list is the newest report.
            entries.remove(at: index)
            entries.append(entry)
            return count
        }
    }
}
