// KineCorruption.swift: what was wrong with a source, in words for its owner.
// Belongs here: the two kinds. Never here: finding it out (the readers).

/// What a reader met on its way.
struct KineCorruption: Equatable {
    /// Worth a word, but all that the source's own server would have found is there.
    var remarks: [String] = []
    /// Something is missing: whoever goes on has to say so.
    var losses: [String] = []

    mutating func add(_ other: KineCorruption) {
        remarks += other.remarks
        losses += other.losses
    }
}
