// SampleWindow.swift: the mean and the standard deviation of recent samples.
// Belongs here: the sliding window. Never here: how a detector uses it.

/// The newest samples, up to a fixed number.
struct SampleWindow: Sendable {
    private let capacity: Int
    private var samples: [Double] = []
    private var oldest = 0
    private var sum = 0.0
    private var sumOfSquares = 0.0

    init(capacity: Int) { self.capacity = capacity }

    var count: Int { samples.count }
    var mean: Double { samples.isEmpty ? 0 : sum / Double(count) }
    var deviation: Double {
        samples.isEmpty ? 0 : max(0, sumOfSquares / Double(count) - mean * mean).squareRoot()
    }

    mutating func add(_ sample: Double) {
        sum += sample
        sumOfSquares += sample * sample
        guard samples.count == capacity else { return samples.append(sample) }
        sum -= samples[oldest]
        sumOfSquares -= samples[oldest] * samples[oldest]
        samples[oldest] = sample
        oldest = (oldest + 1) % capacity
    }
}
