// Histogram.swift: a lock-free histogram for metrics.
// Belongs here: fixed buckets, updated by two relaxed atomic adds. Never here: names and text (MetricRegistry.swift).

import Synchronization

/// The buckets of a histogram, in the exported unit.
package struct HistogramBuckets: Sendable, Equatable {
    /// The maximum number of buckets, excluding the `+Inf` bucket.
    static let countMax = 24

    /// Upper bounds, ascending.
    package let bounds: [Double]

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

/// A histogram of integers: either durations in nanoseconds, or plain numbers such as a lease's TTL in seconds.
package final class Histogram: Sendable {
    /// The number of recorded units per exported unit.
    package enum Unit: Double, Sendable {
        /// Exported as recorded.
        case plain = 1
        /// Recorded in nanoseconds, exported in milliseconds.
        case milliseconds = 1e6
        /// Recorded in nanoseconds, exported in seconds.
        case seconds = 1e9
    }

    /// The values that one scrape exports.
    package struct Snapshot: Equatable {
        /// For each bound, the number of values at or below it; the last element is the total count.
        package let cumulative: [UInt64]
        /// The sum in the exported unit.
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

    /// Records a duration; thread-safe.
    package func observe(nanoseconds: UInt64) {
        precondition(unit != .plain, "a duration into a histogram of plain numbers")
        record(nanoseconds)
    }

    /// Records a plain number; thread-safe.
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

    /// Returns the current counts; they are not read atomically together, so the sum may not match them exactly.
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
