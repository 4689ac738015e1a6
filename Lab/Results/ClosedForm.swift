// ClosedForm.swift: an analytical model of leader failover, to validate trials against.
// Belongs here: the model, and the settings to which it applies. Never here: trials.
// Source: Ongaro's thesis, §9.3, for split votes; the distributions of times follow from the same assumptions.

import Glibc

/// The predicted distribution of the time to replace a failed leader.
///
/// The model assumes that all followers got the last heartbeat at the same time, draw their timeouts from the same
/// range, and have the same log.
package struct ClosedForm: Sendable {
    /// The probability of a split vote.
    package let splitShare: Double
    /// The probability distributions of the `noticed` and `led` times, in buckets of width `step`.
    private let noticed: [Double]
    private let led: [Double]
    /// The bucket width, in milliseconds.
    private let step: Double

    private static let steps = 4000
    /// The maximum number of consecutive split votes modeled; longer runs are left out of the `led` distribution.
    private static let roundsMax = 40

    /// Returns nil for settings to which the model does not apply.
    package init?(_ settings: Settings) {
        let isLeaderDown = settings.fault.kind == .kill || settings.fault.kind == .power
        let hasDisconnectHint = settings.fault.kind == .kill && settings.preVote
        guard isLeaderDown, !hasDisconnectHint, settings.fault.target == .leader,
            settings.fault.duration == nil,
            !settings.logsDiffer, settings.detection == nil, settings.members > 2,
            settings.jitter > .zero, settings.detector == nil, settings.conditions == Conditions(),
            settings.sites == Sites()
        else { return nil }
        let followers = settings.members - 1
        let votes = settings.members / 2
        let latency = Self.milliseconds(settings.latency.mean)
        let range = Self.milliseconds(settings.jitter)
        guard latency < range / 2 else { return nil }
        splitShare = Self.splitShare(followers, votes, latency / range)
        let timeoutMin = Self.milliseconds(settings.timeout)
        let heartbeat = Self.milliseconds(settings.heartbeatSpan)
        // The buckets must cover repeated split votes, or the mean would lack the tail.
        let rounds = min(max(4, 1 + log(1e-4) / log(splitShare)), Double(Self.roundsMax))
        let step = (timeoutMin + range) * rounds / Double(Self.steps)
        self.step = step
        let first = Self.firstTimeout(
            followers, votes, latency: latency / range, timeoutMin: timeoutMin, range: range,
            step: step)
        let age = settings.fault.timing == .atHeartbeat ? 0 : Int(heartbeat / step)
        func sinceFault(_ shares: [Double]) -> [Double] {
            Self.shifted(Self.aged(shares, by: age), by: latency / step)
        }
        var won = sinceFault(first.won)
        var split = sinceFault(first.split)
        noticed = zip(won, split).map { $0 + $1 }
        var sum = won
        for _ in 0..<Self.roundsMax {
            // Rival candidates time out about half a one-way latency after the first candidate, and their timers for
            // the next round start then.
            split = Self.shifted(split, by: latency / 2 / step)
            won = Self.sum(split, first.won)
            split = Self.sum(split, first.split)
            for index in sum.indices { sum[index] += won[index] }
            guard split.reduce(0, +) > 1e-6 else { break }
        }
        let election =
            Self.milliseconds(settings.fsync.mean) + latency * (settings.preVote ? 4 : 2)
        led = Self.shifted(sum, by: election / step)
    }

    private static func milliseconds(_ span: Span) -> Double { Double(span.microseconds) / 1000 }

    /// The probability that the first candidate misses a quorum, because too many other followers campaign before its
    /// vote request reaches them.
    ///
    /// - Parameters:
    ///   - votes: the votes that a candidate needs besides its own.
    ///   - share: the one-way latency as a fraction of the timeout range.
    private static func splitShare(_ followers: Int, _ votes: Int, _ share: Double) -> Double {
        var result = 0.0
        for late in (followers - votes)...followers {
            var term = 1.0
            for factor in 0..<late {
                term *= Double(followers - factor) / Double(factor + 1) * share
            }
            for _ in late..<followers { term *= 1 - share }
            result += term
        }
        return result
    }

    /// Returns the distribution of the earliest of `count` timeouts, divided into won elections and split votes.
    private static func firstTimeout(
        _ count: Int, _ votes: Int, latency: Double, timeoutMin: Double, range: Double, step: Double
    ) -> (won: [Double], split: [Double]) {
        var won = [Double](repeating: 0, count: steps)
        var split = won
        for index in won.indices {
            let begin = max(0, (Double(index) * step - timeoutMin) / range)
            let end = min(1, (Double(index + 1) * step - timeoutMin) / range)
            guard end > begin else { continue }
            let middle = (begin + end) / 2
            let late = min(latency, 1 - middle)
            for campaigning in 0..<count {
                var share = Double(count) * (end - begin)
                for factor in 0..<campaigning {
                    share *= Double(count - 1 - factor) / Double(factor + 1) * late
                }
                for _ in campaigning..<(count - 1) { share *= 1 - middle - late }
                if campaigning >= count - votes {
                    split[index] += share
                } else {
                    won[index] += share
                }
            }
        }
        return (won, split)
    }

    /// Moves a distribution earlier by a uniform 0 to `steps` buckets, the time since the last heartbeat.
    private static func aged(_ values: [Double], by steps: Int) -> [Double] {
        guard steps > 0 else { return values }
        var result = values
        var sum = values.prefix(steps).reduce(0, +)
        for index in values.indices {
            sum += index + steps < values.count ? values[index + steps] : 0
            result[index] = sum / Double(steps + 1)
            sum -= values[index]
        }
        return result
    }

    private static func shifted(_ values: [Double], by steps: Double) -> [Double] {
        let whole = Int(steps.rounded())
        return values.indices.map { $0 >= whole ? values[$0 - whole] : 0 }
    }

    /// Returns the distribution of the sum of two independent times (their convolution).
    private static func sum(_ left: [Double], _ right: [Double]) -> [Double] {
        var result = [Double](repeating: 0, count: left.count)
        let others = right.indices.filter { right[$0] > 0 }
        for (index, share) in left.enumerated() where share > 0 {
            for other in others where index + other < result.count {
                result[index + other] += share * right[other]
            }
        }
        return result
    }

    private func shares(_ column: Column) -> [Double]? {
        switch column {
        case .noticed: noticed
        case .led: led
        default: nil
        }
    }

    /// Predicts a statistic of a column, in the units of `Sample.compute`; nil if the model does not cover it.
    package func predict(_ column: Column, _ statistic: Statistic) -> Int? {
        if column == .splits, statistic == .share {
            return Int((splitShare * 100_000).rounded())
        }
        guard let shares = shares(column) else { return nil }
        if statistic == .mean {
            let mean = shares.enumerated().reduce(0) { $0 + (Double($1.offset) + 0.5) * $1.element }
            return Int((mean * step * 1000).rounded())
        }
        guard let rank = statistic.rank, rank > 0, rank < 1000 else { return nil }
        var sum = 0.0
        for (index, share) in shares.enumerated() {
            sum += share
            if sum >= Double(rank) / 1000 {
                return Int(((Double(index) + 0.5) * step * 1000).rounded())
            }
        }
        return nil
    }

    /// The cumulative distribution of a column, with times in microseconds.
    package func curve(_ column: Column) -> [(time: Int, share: Double)] {
        guard let shares = shares(column) else { return [] }
        var sum = 0.0
        var points: [(time: Int, share: Double)] = []
        for (index, share) in shares.enumerated() where share > 0 {
            sum += share
            points.append((Int(Double(index + 1) * step * 1000), min(1, sum)))
        }
        return points
    }
}
