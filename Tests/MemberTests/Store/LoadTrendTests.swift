// LoadTrendTests.swift: noticing the end of a burst of writes.
// Belongs here: sequences of looks. Never here: checkpoints (CheckpointerTests.swift).

import Testing

@testable import Member

@Suite struct LoadTrendTests {
    /// The numbers of the samples, from 1, at which a burst has ended.
    private func endings(_ growths: [Int]) -> [Int] {
        var trend = LoadTrend()
        var total = 0
        return growths.compactMap { growth in
            total += growth
            trend.sample(total: total)
            return trend.hasBurstEnded ? trend.sampleCount : nil
        }
    }

    @Test("a burst has ended after three samples with little load")
    func burst() {
        #expect(endings([9000, 9000, 10, 10, 10, 9000]) == [5])
    }

    @Test("neither a steady load, nor a short pause, nor an idle member is the end of a burst")
    func steady() {
        #expect(endings(Array(repeating: 100, count: 300)).isEmpty)
        #expect(endings([9000, 0, 0, 9000, 0, 0, 9000]).isEmpty)
        #expect(endings([0, 0, 0, 0]).isEmpty)
    }
}
