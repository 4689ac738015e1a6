// LoadTrend.swift: notices that a burst of writes has ended.
// Belongs here: comparing the latest writes with those since the last checkpoint. Never here: what else makes a
// checkpoint due (CheckpointPace.swift).

/// Follows the bytes that accumulate between two checkpoints.
struct LoadTrend {
    /// Looks since the last checkpoint.
    private(set) var looks = 0
    private var bytes = 0
    private var quietLooks = 0

    /// A look is quiet if it finds less than this fraction of the mean growth, so a steady load never is.
    private static let quietDivisor = 8
    private static let quietLooksMin = 3

    /// Whether the last looks found far fewer writes than those before them.
    var hasBurstEnded: Bool { quietLooks >= Self.quietLooksMin }

    /// - Parameter total: the bytes of log and of changed pages since the last checkpoint.
    mutating func look(total: Int) {
        looks += 1
        let isQuiet = (total - bytes) * Self.quietDivisor * looks < total
        quietLooks = isQuiet ? quietLooks + 1 : 0
        bytes = total
    }
}
