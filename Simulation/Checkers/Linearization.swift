// Linearization.swift: a total order that explains a history.
// Belongs here: the result of LinearizabilityChecker. Never here: the search for it.
// Invariant: the store's revision n was made by `writers[n - 2]`.

/// The writer of every revision, and the resulting store.
package struct Linearization: Sendable {
    /// The cause of a revision.
    package enum Writer: Hashable, Sendable {
        /// The operation at this index of the history.
        case operation(Int)
        /// A lease expiry; `whole` is false if some of the lease's keys were not deleted.
        case expiry(lease: Int64, whole: Bool)
    }

    package let history: History
    package let writers: [Writer]
    package let store: ModelStore
    package let knowledge: RevisionKnowledge

    /// The cause of a revision; nil for revision 1 (the empty store) and beyond the last revision.
    package func writer(of revision: Int64) -> Writer? {
        let position = Int(revision) - 2
        return position >= 0 && position < writers.count ? writers[position] : nil
    }
}
