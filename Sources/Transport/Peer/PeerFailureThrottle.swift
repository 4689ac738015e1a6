// PeerFailureThrottle.swift: rate-limits failure reports, so that one broken member does not flood the log.
// Belongs here: counting per key and interval. Never here: what counts as a failure.
// The number of keys is bounded; the least recently reported key is evicted.

import Synchronization

/// Counts failures by key, and decides which ones to report.
package final class PeerFailureThrottle: Sendable {
    private struct Entry {
        var key: String
        /// When the current interval began; `reported` counts the reports in that interval.
        var intervalStart: Int64
        var reported: Int
        /// Failures since the last report.
        var suppressed: Int
    }

    private let intervalNanoseconds: Int64
    private let reportsMax: Int
    private let entries = Mutex<[Entry]>([])

    /// Allows `reportsMax` reports per key and interval.
    package init(intervalNanoseconds: Int64, reportsMax: Int = 1) {
        self.intervalNanoseconds = intervalNanoseconds
        self.reportsMax = reportsMax
    }

    /// Counts a failure; returns the number of failures since the last report if a report is due, otherwise nil.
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
                entry.intervalStart = now
                entry.reported = 0
            }
            guard entry.reported < reportsMax else {
                entries[index].suppressed += 1
                return nil
            }
            let count = entry.suppressed + 1
            entry.suppressed = 0
            entry.reported += 1
            // Keep the list ordered by last report, for eviction.
            entries.remove(at: index)
            entries.append(entry)
            return count
        }
    }
}
