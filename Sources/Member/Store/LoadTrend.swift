// LoadTrend.swift: notices that a burst of writes has ended.
// Belongs here: comparing recent and mean write rates. Never here: other checkpoint triggers (CheckpointPace.swift).

/// Tracks the bytes that accumulate between two checkpoints.
struct LoadTrend {
    /// The number of samples since the last checkpoint.
    private(set) var sampleCount = 0
    private var bytes = 0
    private var quietSamples = 0

    /// A sample is *quiet* if it adds less than 1/`quietDivisor` of the mean, which never happens under a steady load.
    private static let quietDivisor = 8
    private static let quietSamplesMin = 3

    /// Whether the latest samples show far fewer writes than the mean.
    var hasBurstEnded: Bool { quietSamples >= Self.quietSamplesMin }

    /// - Parameter total: the bytes of log and of changed pages since the last checkpoint.
    mutating func sample(total: Int) {
        sampleCount += 1
        let isQuiet = (total - bytes) * Self.quietDivisor * sampleCount < total
        quietSamples = isQuiet ? quietSamples + 1 : 0
        bytes = total
    }
}
