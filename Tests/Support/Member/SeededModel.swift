// SeededModel.swift: what the seeded models of the archive and the standby share.
// Belongs here: seeds and failures. Never here: the models.

import Glibc

/// What the model found wrong.
struct ModelFailure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// The seeds in MARTLET_SEEDS, if it is set.
func modelSeeds(default seeds: ClosedRange<UInt64>) -> ClosedRange<UInt64> {
    guard let text = getenv("MARTLET_SEEDS") else { return seeds }
    let numbers = String(cString: text).split(separator: ".").compactMap { UInt64($0) }
    return numbers[0]...numbers[numbers.count - 1]
}
