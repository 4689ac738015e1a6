// SpaceHistory.swift: three hours of a member's space usage, and the forecasts that follow from it.
// Belongs here: telling growth from the sawtooth of compactions. Never here: measuring (SpaceObserver.swift), findings
// (Survey+Space.swift).

/// Samples at regular intervals, the oldest first.
package struct SpaceHistory: Sendable {
    private struct Sample {
        let seconds: Double
        let bytesInUse: Int64
        let compactedRevision: Int64
        /// The free bytes of each disk, or nil where they are unknown.
        let freeBytes: [Int64?]
    }

    package static let intervalSeconds: Int64 = 5
    private static let samplesPerMinute = 60 / Int(intervalSeconds)
    private static let samplesMax = 180 * samplesPerMinute
    /// The lengths of the periods that are compared, in samples.
    ///
    /// Other programs write to a disk in bursts, so its periods are longer.
    private static let diskPeriods = [1, 5, 20, 60].map { $0 * samplesPerMinute }
    private static let quotaPeriods = [1, 4] + diskPeriods
    /// A forecast reaches at most this many times as far ahead as the growth was observed.
    private static let extrapolationMax = 100.0

    package var quotaBytes: Int64?
    package var compactsAutomatically: Bool
    private var samples: [Sample] = []
    private var disks: [DiskReport] = []

    package init(quotaBytes: Int64?, compactsAutomatically: Bool) {
        self.quotaBytes = quotaBytes
        self.compactsAutomatically = compactsAutomatically
    }

    /// Adds a sample; `seconds` is monotonic, and `disks` has the same directories each time.
    package mutating func add(
        seconds: Double, bytesInUse: Int64, compactedRevision: Int64, disks: [DiskReport]
    ) {
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(
            Sample(
                seconds: seconds, bytesInUse: bytesInUse, compactedRevision: compactedRevision,
                freeBytes: disks.map { $0.totalBytes > 0 ? $0.freeBytes : nil }))
        self.disks = disks
    }

    package var report: SpaceReport {
        var report = SpaceReport(disks: disks)
        guard knowsEffectOfCompaction else { return report }
        if let quotaBytes {
            let usage = samples.map { Double($0.bytesInUse) }
            report.quota = forecast(usage, limit: Double(quotaBytes), periods: Self.quotaPeriods)
        }
        for index in disks.indices {
            let usage = samples.compactMap { $0.freeBytes[index].map { -Double($0) } }
            guard usage.count == samples.count else { continue }
            report.disks[index].forecast = forecast(usage, limit: 0, periods: Self.diskPeriods)
        }
        return report
    }

    /// Whether the samples show how much a compaction frees, or none is expected.
    ///
    /// A compaction gets a minute to free its space. Automatic compaction runs at least hourly.
    private var knowsEffectOfCompaction: Bool {
        guard let first = samples.first, let last = samples.last else { return false }
        guard compactsAutomatically || last.compactedRevision > 0 else { return true }
        let settled = samples[max(0, samples.count - 1 - Self.samplesPerMinute)]
        return settled.compactedRevision != first.compactedRevision
            || last.seconds - first.seconds > 65 * 60
    }

    /// Extrapolates from the shortest of `periods` over which the growth is steady.
    ///
    /// Growth is steady if the peak usage rose by similar amounts in each of the last two periods, and by more than
    /// usage has ever fallen. Neither a single step nor the rising edge of a sawtooth does that.
    private func forecast(_ usage: [Double], limit: Double, periods: [Int]) -> Forecast? {
        var highest = -Double.infinity
        var largestFall = 0.0
        for bytes in usage {
            highest = max(highest, bytes)
            largestFall = max(largestFall, highest - bytes)
        }
        for period in periods where usage.count > 2 * period {
            let peaks = [2, 1, 0].compactMap { usage.dropLast($0 * period).suffix(period).max() }
            let earlier = peaks[1] - peaks[0]
            let later = peaks[2] - peaks[1]
            let smaller = min(earlier, later)
            let grown = earlier + later
            guard smaller > largestFall, smaller >= grown / 4 else { continue }
            let last = samples.count - 1
            let observed = samples[last].seconds - samples[last - 2 * period].seconds
            let ratio = (limit - peaks[2]) / grown
            guard ratio > 0, ratio <= Self.extrapolationMax else { continue }
            return Forecast(
                grownBytes: Int64(min(grown, 1e18)), observedSeconds: Int64(observed.rounded()),
                remainingSeconds: Int64((ratio * observed).rounded()))
        }
        return nil
    }
}
