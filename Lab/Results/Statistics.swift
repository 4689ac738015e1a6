// Statistics.swift: statistics over many trials.
// Belongs here: the statistics of one column. Never here: printing them (Summary.swift).

import Glibc

package enum Statistic: String, Sendable, CaseIterable {
    /// The share of trials without a value.
    case none
    /// The share of trials with a positive value or, for an outcome, with that outcome.
    case share
    case minimum = "min"
    case mean
    case median
    case p90
    case p99
    case p999 = "p99.9"
    case maximum = "max"

    /// The quantile in thousandths; nil if the statistic is not a quantile.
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

/// The values of one column across trials.
package struct Sample: Sendable {
    /// The values in ascending order, omitting trials without one.
    package let values: [Int]
    /// The number of trials, including those without a value.
    package let count: Int

    package init(_ trials: [Trial], _ column: Column) {
        values = trials.compactMap { $0[column] }.sorted()
        count = trials.count
    }

    /// Computes a statistic; nil if it falls among the trials without a value, which count as infinite.
    ///
    /// The mean excludes those trials. Quantiles use the nearest-rank method. Shares are in thousandths of a percent.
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

    /// A 95% confidence interval for a quantile, between two order statistics; nil if there are too few trials.
    ///
    /// It assumes only that trials are independent. A bound is nil if it falls among the trials without a value.
    func interval(_ statistic: Statistic) -> (lower: Int?, upper: Int?)? {
        guard let rank = statistic.rank else { return nil }
        let below = boundRank(share: Double(rank) / 1000)
        let above = boundRank(share: Double(1000 - rank) / 1000)
        guard below > 0, above > 0 else { return nil }
        return (values.dropFirst(below - 1).first, values.dropFirst(count - above).first)
    }

    /// The maximum `k` such that the `k`-th smallest value exceeds the quantile `share` with at most 2.5% probability.
    private func boundRank(share: Double) -> Int {
        // The number of values below the quantile is binomial. Its first terms would underflow without logarithms.
        var logarithm = Double(count) * log(1 - share)
        var sum = 0.0
        for below in 0..<count {
            sum += exp(logarithm)
            guard sum <= 0.025 else { return below }
            logarithm += log(Double(count - below) / Double(below + 1) * share / (1 - share))
        }
        return count
    }
}
