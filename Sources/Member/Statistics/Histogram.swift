// Histogram.swift: how often a measured value fell into which range. Belongs here: fixed buckets,
// updated with two relaxed atomic additions. Never here: names and text (MetricRegistry.swift).

import Synchronization

/// The buckets of a histogram, in the unit that is shown.
package struct HistogramBuckets: Sendable, Equatable {
    /// The most buckets a histogram has besides the last, open one.
    static let countMax = 24

    /// Upper bounds, ascending.
    package let bounds: [Double]

    /// Fixed bounds.
    package init(_ bounds: [Double]) {
        precondition(bounds.count <= Self.countMax, "\(bounds.count) buckets")
        precondition(zip(bounds, bounds.dropFirst()).allSatisfy { $0 < $1 }, "unsorted \(bounds)")
        self.bounds = bounds
    }

    /// `count` bounds, each twice the one before.
    package static func doubling(from first: Double, count: Int) -> HistogramBuckets {
        HistogramBuckets((0..<count).map { first * Double(1 << $0) })
    }
}

/// A histogram of whole numbers: nanoseconds, or units such as seconds of a lease.
package final class Histogram: Sendable {
    /// How many recorded units make one shown unit.
    package enum Unit: Double, Sendable {
        /// Recorded as they are shown.
        case plain = 1
        /// Recorded in nanoseconds, shown in milliseconds.
        case milliseconds = 1e6
        /// Recorded in nanoseconds, shown in seconds.
        case seconds = 1e9
    }

    /// What a scrape shows.
    package struct Snapshot: Equatable {
        /// For each bound how many values were at most that; the last is the count of all.
        package let cumulative: [UInt64]
        /// The sum in the shown unit.
        package let sum: Double
    }

    package let buckets: HistogramBuckets
    private let unit: Unit
    /// The bounds in recorded units.
    private let limits: [UInt64]
    private let sum = Atomic<UInt64>(0)
    private let counts = InlineArray<25, Atomic<UInt64>> { _ in Atomic(0) }

    package init(_ buckets: HistogramBuckets, unit: Unit) {
        self.buckets = buckets
        self.unit = unit
        limits = buckets.bounds.map { UInt64(($0 * unit.rawValue).rounded()) }
    }

    /// Records a duration; any thread.
    package func observe(nanoseconds: UInt64) {
        precondition(unit != .plain, "a duration into a histogram of plain numbers")
        record(nanoseconds)
    }

    /// Records a plain number; any thread.
    package func observe(_ value: UInt64) {
        precondition(unit == .plain, "a plain number into a histogram of durations")
        record(value)
    }

    private func record(_ value: UInt64) {
        var index = 0
        while index < limits.count, value > limits[index] { index += 1 }
        counts[index].wrappingAdd(1, ordering: .relaxed)
        sum.wrappingAdd(value, ordering: .relaxed)
    }

    /// The present counts; each is read on its own, so the sum may be ahead of or behind them.
    package func snapshot() -> Snapshot {
        var total: UInt64 = 0
        var cumulative: [UInt64] = []
        cumulative.reserveCapacity(limits.count + 1)
        for index in 0...limits.count {
            total += counts[index].load(ordering: .relaxed)
            cumulative.append(total)
        }
        return Snapshot(
            cumulative: cumulative, sum: Double(sum.load(ordering: .relaxed)) / unit.rawValue)
    }
}
