// KineCorruption.swift: the problems found in a k8s-dqlite or kine source, as messages for the operator.
// Belongs here: remarks and data losses. Never here: detecting them (the readers).

package struct KineCorruption: Equatable {
    /// Problems that lose no data that the source's own server would have recovered.
    var notes: [String] = []
    /// Data is missing: continuing requires `--accept-loss`.
    package var losses: [String] = []

    mutating func add(_ other: KineCorruption) {
        notes += other.notes
        losses += other.losses
    }
}
