// MembershipHistory.swift: tracks which configuration is in effect at each log index.
// Belongs here: the order of configurations. Never here: the effects of a change (RaftNode+Membership.swift).
// Source: Raft paper §6: a server uses the latest configuration in its log, committed or not.
// Invariant: indexes ascend; only the first may be at or before the last applied entry.

/// The configurations in unapplied entries, preceded by the last applied configuration.
struct MembershipHistory: Sendable {
    private struct Change: Sendable {
        var index: LogIndex
        var membership: Membership
    }

    /// Never empty; the first element took effect at or before its `index` and cannot be reverted.
    private var changes: [Change]

    init(asOf index: LogIndex, _ membership: Membership) {
        changes = [Change(index: index, membership: membership)]
    }

    /// The configuration in effect: the newest, committed or not.
    var current: Membership { changes[changes.count - 1].membership }

    /// The configuration in effect at an index; the oldest known one if the index is earlier.
    func membership(asOf index: LogIndex) -> Membership {
        for change in changes.reversed() where change.index <= index { return change.membership }
        return changes[0].membership
    }

    /// The index of the entry that introduced `current`, or of a later applied entry.
    var currentIndex: LogIndex { changes[changes.count - 1].index }

    mutating func append(_ membership: Membership, at index: LogIndex) {
        precondition(
            index > currentIndex,
            "membership at \(index.rawValue) follows one at \(currentIndex.rawValue)")
        changes.append(Change(index: index, membership: membership))
    }

    /// Reverts the configurations after an index; returns whether there were any.
    mutating func truncate(after index: LogIndex) -> Bool {
        let count = changes.count
        while changes.count > 1, currentIndex > index { changes.removeLast() }
        return changes.count < count
    }

    /// Drops the configurations that were superseded at or before the applied `index`.
    mutating func forget(through index: LogIndex) {
        while changes.count > 1, changes[1].index <= index { changes.removeFirst() }
    }
}
