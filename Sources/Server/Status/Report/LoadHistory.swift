// LoadHistory.swift: the last hour of a member's counters, for the status page and for recent means.
// Belongs here: keeping samples, and their differences. Never here: reading the counters (MemberObserver.swift).

internal import DequeModule

/// Samples at regular intervals, the oldest first.
struct LoadHistory {
    /// A cumulative count of operations and their total duration, since the member started.
    struct Total {
        var count = 0.0
        var seconds = 0.0

        /// The mean duration of the operations since an earlier total; nil if there were none.
        func mean(since earlier: Total) -> Double? {
            count > earlier.count
                ? max(0, seconds - earlier.seconds) / (count - earlier.count) : nil
        }
    }

    struct Sample {
        /// Milliseconds of the monotonic clock.
        var milliseconds: UInt64
        var requests = Total()
        var fsyncs = Total()
        var databaseBytes: Int64 = 0
        var committed: UInt64 = 0
        var refusedConnections: UInt64 = 0
    }

    static let intervalSeconds: Int64 = 5
    private static let samplesMax = 3600 / Int(intervalSeconds) + 1

    private(set) var samples: Deque<Sample>

    init(first: Sample) { samples = [first] }

    mutating func add(_ sample: Sample) {
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(sample)
    }

    /// The newest sample that is at least `seconds` old, or else the oldest sample.
    func sample(secondsAgo seconds: Int64) -> Sample {
        samples[max(0, samples.count - 1 - Int(seconds / Self.intervalSeconds))]
    }

    /// The mean fsync latency over the last sample interval or the last two minutes, whichever is higher.
    ///
    /// A disk that has just become slow completes few fsyncs, which the long window alone would hide.
    func fsyncSeconds(until now: Total) -> Double {
        [Self.intervalSeconds, 120].compactMap { now.mean(since: sample(secondsAgo: $0).fsyncs) }
            .max() ?? 0
    }
}
