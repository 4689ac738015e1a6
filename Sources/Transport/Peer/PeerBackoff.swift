// PeerBackoff.swift: exponential backoff with jitter between a link's connection attempts.
// Belongs here: computing delays. Never here: timers.
// Each delay is random within the upper half of its step, so that members do not reconnect in lockstep.

struct PeerBackoff {
    private let minNanoseconds: Int64
    private let maxNanoseconds: Int64
    /// The maximum delay after a persistent failure (see `PeerError.isPersistent`).
    private let persistentMaxNanoseconds: Int64
    private var step: Int64 = 0
    private var seed: UInt64

    init(
        minNanoseconds: Int64, maxNanoseconds: Int64, persistentMaxNanoseconds: Int64, seed: UInt64
    ) {
        precondition(0 < minNanoseconds && minNanoseconds <= maxNanoseconds, "\(minNanoseconds)")
        self.minNanoseconds = minNanoseconds
        self.maxNanoseconds = maxNanoseconds
        self.persistentMaxNanoseconds = max(maxNanoseconds, persistentMaxNanoseconds)
        self.seed = seed
    }

    /// Restarts the backoff, so that the next delay is zero.
    mutating func reset() {
        step = 0
    }

    /// Returns the delay before the next attempt, in nanoseconds; a persistent failure allows a longer delay.
    mutating func next(isPersistent: Bool = false) -> Int64 {
        let longest = isPersistent ? persistentMaxNanoseconds : maxNanoseconds
        let wait = min(step, longest)
        step = min(longest, max(minNanoseconds, wait * 2))
        guard wait > 0 else { return 0 }
        return wait - Int64(nextRandom() % UInt64(wait / 2 + 1))
    }

    // SplitMix64 (Steele, Lea, Flood 2014).
    private mutating func nextRandom() -> UInt64 {
        seed &+= 0x9E37_79B9_7F4A_7C15
        var mixed = seed
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
