// SeededGenerator.swift: the only source of randomness for a node and the code built on it.
// Belongs here: the PRNG. Never here: its uses (RaftNode+Election.swift).
// Source: SplitMix64, which accepts any seed, including 0.

/// A PRNG with value semantics, so that a copied node makes the same random choices.
package struct SeededGenerator: RandomNumberGenerator, Sendable {
    private var state: UInt64

    package init(seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }

    /// Returns a uniform number below `bound`, with a bias of at most `bound` / 2^64.
    ///
    /// The standard library's algorithm is avoided because it may change, which would change every simulation trace.
    package mutating func next(below bound: UInt64) -> UInt64 {
        precondition(bound > 0, "no number is below zero")
        return next().multipliedFullWidth(by: bound).high
    }
}
