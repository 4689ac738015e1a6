// CompactionMark.swift: the revision up to which history is compacted.
// Belongs here: keeping it monotonic. Never here: deleting history (Compactor), pacing (BackgroundWork.swift).
// Source: Rules.md C1, C2.

/// The compacted revision on the tip, which includes compactions that are not yet committed.
struct CompactionMark {
    /// -1 if the store was never compacted (Rules.md C2).
    private(set) var revision: Int64
    /// Whether a compaction has started since the last call of `takeNew`.
    private(set) var isNew = false

    init(_ revision: Int64?) { self.revision = revision ?? -1 }

    mutating func begin(at revision: Int64) {
        precondition(
            revision > self.revision, "compacting at \(revision) goes back from \(self.revision)")
        self.revision = revision
        isNew = true
    }

    mutating func takeNew() -> Bool {
        defer { isNew = false }
        return isNew
    }
}
