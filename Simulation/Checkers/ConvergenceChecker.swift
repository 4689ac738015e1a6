// ConvergenceChecker.swift: checks that all members end with the same keys and values.
// Belongs here: comparing contents. Never here: reading them, comparing page bytes (World/).
// Source: Architecture.md, "Invariants", 5: all members at the same index hold the same bytes.

/// Compares the contents of all members of a healed, idle cluster.
package enum ConvergenceChecker {
    /// Returns a violation for each member that differs from the first.
    package static func check(_ contents: [FinalContent]) -> [Violation] {
        guard let first = contents.first else { return [] }
        return contents.dropFirst().compactMap { other in
            let names = "members \(first.member) and \(other.member)"
            if first.revision != other.revision {
                return Violation(
                    .divergence,
                    "\(names) end at revisions \(first.revision) and \(other.revision)")
            }
            let pairs = zip(first.keyValues, other.keyValues)
            if let (one, two) = pairs.first(where: { $0 != $1 }) {
                return Violation(
                    .divergence,
                    "\(names) differ: \(Describe.keyValue(one)), \(Describe.keyValue(two))")
            }
            guard first.keyValues.count != other.keyValues.count else { return nil }
            return Violation(
                .divergence,
                "\(names) end with \(first.keyValues.count) and \(other.keyValues.count) keys")
        }
    }
}
