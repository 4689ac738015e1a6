// LoadTrend.swift: notices that a burst of writes has ended.
// Belongs here: comparing the latest writes with those since the last checkpoint. Never here: what else makes a
// checkpoint due (CheckpointPace.swift).

/// Follows the bytes that accumulate between two checkpoints.
struct LoadTrend {
    /// Looks since the last checkpoint.
    private(set) var sampleCount = 0
    private var bytes = 0
    private var quietSamples = 0

    /// A look is quiet if it finds less than this fraction of the mean growth, so a steady load never is.
    private static let quietDivisor = 8
    private static let quietSamplesMin = 3

    /// Whether the last looks found far fewer writes than those before them.
    var hasBurstEnded: Bool { quietSamples >= Self.quietSamplesMin }

    /// - Parameter total: the bytes of log and of changed pages since the last checkpoint.
    mutating func sample(total: Int) {
        sampleCount += 1
        let isQuiet = (total - bytes) * Self.quietDivisor * sampleCount < total
        quietSamples = isQuiet ? quietSamples + 1 : 0
        bytes = total
    }
}
