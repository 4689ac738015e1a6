// PowerLoss.swift: how to choose the unsynced changes that survive a power loss.
// Belongs here: the choice. Never here: its effect on names (FileTree.swift) and contents (FileContents.swift).

/// How much unsynced data survives when a seeded disk loses power; its PRNG decides for `some`.
package enum PowerLoss: UInt8, CaseIterable, Sendable {
    case nothing, everything, some
}

/// Which unsynced data is in a copy of a disk; a test can try several patterns on the same state.
package enum Survival: Hashable, Sendable {
    /// None of it.
    case nothing
    /// All of it, as after the death of the process alone.
    case everything
    /// Every other name, size and sector, beginning with the first.
    case evens
    /// Every other name, size and sector, beginning with the second.
    case odds
    /// Each name, size and sector at random, determined by the seed.
    case random(seed: UInt64)
}

/// Decides for one unsynced change after another.
struct SurvivalCoin {
    private let survival: Survival
    private var state: UInt64
    private var tosses = 0

    init(_ survival: Survival) {
        self.survival = survival
        state = if case .random(let seed) = survival { seed } else { 0 }
    }

    mutating func survives() -> Bool {
        tosses += 1
        switch survival {
        case .nothing: return false
        case .everything: return true
        case .evens: return tosses % 2 == 1
        case .odds: return tosses % 2 == 0
        case .random: return next() & 1 == 1
        }
    }

    /// The next number of a fixed sequence, that of splitmix64 (Steele, Lea, Flood 2014).
    private mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }
}
