// Statistics.swift: what many trials say together.
// Belongs here: the figures of one column. Never here: how they are printed (Summary.swift).

/// A figure of many trials.
package enum Statistic: String, Sendable, CaseIterable {
    /// Trials without a value, as a share.
    case none
    /// Trials with a value above zero, as a share; of an outcome those that ended so.
    case share
    case minimum = "min"
    case mean
    case median
    case p90
    case p99
    case p999 = "p99.9"
    case maximum = "max"

    /// The part of all trials that is not above it, in thousandths; nil for those that are no quantile.
    var rank: Int? {
        switch self {
        case .minimum: 0
        case .median: 500
        case .p90: 900
        case .p99: 990
        case .p999: 999
        case .maximum: 1000
        case .none, .share, .mean: nil
        }
    }
}

/// The values of one column, in order.
package struct Sample: Sendable {
    /// The values that there are, least first.
    package let values: [Int]
    /// Trials in all.
    package let count: Int

    /// Takes a column out of trials.
    package init(_ trials: [Trial], _ column: Column) {
        values = trials.compactMap { $0[column] }.sorted()
        count = trials.count
    }

    /// A figure; nil if it lies among the trials that have no value, which count as endless.
    ///
    /// A mean is that of the others: `none` says how many there are.
    /// A quantile is a value that there is: the least one that so many trials do not exceed.
    /// Shares are in thousandths of a percent.
    package func compute(_ statistic: Statistic) -> Int? {
        guard count > 0 else { return nil }
        if let rank = statistic.rank {
            let index = max(1, (count * rank + 999) / 1000) - 1
            return index < values.count ? values[index] : nil
        }
        switch statistic {
        case .none: return (count - values.count) * 100_000 / count
        case .share: return values.count { $0 > 0 } * 100_000 / count
        case .mean:
            return values.isEmpty ? nil : values.reduce(0, +) / values.count
        default: return nil
        }
    }
}
