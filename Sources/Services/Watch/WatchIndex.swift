// WatchIndex.swift: finds the watches whose range contains a key.
// Belongs here: matching keys to ranges. Never here: revisions, sending.
// Invariant: the watched ranges (`RangeGroup`) form an AVL tree ordered by (start, end).

internal import Etcd

/// The key range of a watch, which owns a copy of its bounds (Rules.md W3).
struct WatchRange: Hashable, Sendable {
    enum End: Hashable, Sendable {
        case single
        case unbounded
        case before([UInt8])
    }

    let start: [UInt8]
    let end: End

    func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        let order = start.withUnsafeBytes { Self.compare(key, $0) }
        switch end {
        case .single: return order == 0
        case .unbounded: return order >= 0
        case .before(let bytes):
            return order >= 0 && bytes.withUnsafeBytes { Self.compare(key, $0) } < 0
        }
    }

    private static func compare(
        _ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer
    ) -> Int {
        let common = min(left.count, right.count)
        for position in 0..<common where left[position] != right[position] {
            return left[position] < right[position] ? -1 : 1
        }
        return left.count - right.count
    }
}

/// Finds the watchers of a key without scanning all watchers.
///
/// Watches of the same range share a group, so a thousand watches on one prefix cost one comparison. The groups form an
/// interval tree.
final class WatchIndex {
    // The watches of single keys. Looked up by key, never iterated.
    private var singles: [Bytes: [Watcher]] = [:]
    private var groups: RangeGroup?

    private(set) var count = 0

    func insert(_ watcher: Watcher) {
        count += 1
        let start = Bytes(watcher.range.start)
        let end: Bytes?
        switch watcher.range.end {
        case .single:
            watcher.indexPosition = singles[start]?.count ?? 0
            singles[start, default: []].append(watcher)
            return
        case .unbounded: end = nil
        case .before(let bytes): end = Bytes(bytes)
        }
        let group: RangeGroup
        if let known = findGroup(start, end) {
            group = known
        } else {
            group = RangeGroup(start: start, end: end)
            groups = groups?.adding(group) ?? group
        }
        watcher.indexPosition = group.watchers.count
        group.watchers.append(watcher)
    }

    func remove(_ watcher: Watcher) {
        count -= 1
        let start = Bytes(watcher.range.start)
        let end: Bytes?
        switch watcher.range.end {
        case .single:
            var remaining = singles.removeValue(forKey: start) ?? []
            Self.remove(watcher, from: &remaining)
            if !remaining.isEmpty { singles[start] = remaining }
            return
        case .unbounded: end = nil
        case .before(let bytes): end = Bytes(bytes)
        }
        guard let group = findGroup(start, end) else {
            preconditionFailure("a watcher that is not in the index was removed")
        }
        Self.remove(watcher, from: &group.watchers)
        if group.watchers.isEmpty { groups = groups?.removing(group) }
    }

    // Swaps with the last watcher, so that removal takes constant time.
    private static func remove(_ watcher: Watcher, from group: inout [Watcher]) {
        let position = watcher.indexPosition
        precondition(
            position < group.count && group[position] === watcher,
            "a watcher that is not in the index was removed")
        group.swapAt(position, group.count - 1)
        group[position].indexPosition = position
        group.removeLast()
    }

    func forEachWatcher(of key: Bytes, _ body: (Watcher) -> Void) {
        if !singles.isEmpty, let watchers = singles[key] {
            watchers.forEach(body)
        }
        groups?.forEachWatcher(of: key, body)
    }

    private func findGroup(_ start: Bytes, _ end: Bytes?) -> RangeGroup? {
        var next = groups
        while let group = next, group.start != start || group.end != end {
            next = group.precedes(start, end) ? group.right : group.left
        }
        return next
    }
}

/// The watchers of one range, and a node of the interval tree.
private final class RangeGroup {
    let start: Bytes
    // nil is unbounded, here and in `maxEnd`.
    let end: Bytes?
    var watchers: [Watcher] = []
    private(set) var left: RangeGroup?
    private(set) var right: RangeGroup?
    private var height = 1
    /// The maximum `end` in this subtree; a search for a key at or after it skips the subtree.
    private var maxEnd: Bytes?

    init(start: Bytes, end: Bytes?) {
        self.start = start
        self.end = end
        maxEnd = end
    }

    /// Whether this group's range sorts before another range, by start and then by end.
    func precedes(_ start: Bytes, _ end: Bytes?) -> Bool {
        if self.start != start { return self.start < start }
        guard let ownEnd = self.end else { return false }
        guard let otherEnd = end else { return true }
        return ownEnd < otherEnd
    }

    /// Calls `body` for each watcher in this subtree whose range contains the key.
    func forEachWatcher(of key: Bytes, _ body: (Watcher) -> Void) {
        var next: RangeGroup? = self
        while let group = next, Self.isKey(key, before: group.maxEnd) {
            if !(key < group.start) {
                group.right?.forEachWatcher(of: key, body)
                if Self.isKey(key, before: group.end) { group.watchers.forEach(body) }
            }
            next = group.left
        }
    }

    private static func isKey(_ key: Bytes, before end: Bytes?) -> Bool {
        guard let end else { return true }
        return key < end
    }

    // MARK: the tree

    /// Inserts a group that is not in the subtree, and returns the new root.
    func adding(_ group: RangeGroup) -> RangeGroup {
        if precedes(group.start, group.end) {
            right = right?.adding(group) ?? group
        } else {
            left = left?.adding(group) ?? group
        }
        return balanced()
    }

    /// Removes a group that is in the subtree, and returns the new root; nil if the subtree is now empty.
    func removing(_ group: RangeGroup) -> RangeGroup? {
        if group === self {
            guard let before = left, let after = right else { return left ?? right }
            // Replace this node with its in-order successor.
            let next = after.first
            next.right = after.removing(next)
            next.left = before
            return next.balanced()
        }
        if precedes(group.start, group.end) {
            right = right?.removing(group)
        } else {
            left = left?.removing(group)
        }
        return balanced()
    }

    private var first: RangeGroup {
        var group = self
        while let earlier = group.left { group = earlier }
        return group
    }

    /// Rebalances after a child's height changed by one, and returns the new root.
    private func balanced() -> RangeGroup {
        updateSummary()
        if balanceFactor > 1, let before = left {
            if before.balanceFactor < 0 { left = before.rotatedLeft() }
            return rotatedRight()
        }
        if balanceFactor < -1, let after = right {
            if after.balanceFactor > 0 { right = after.rotatedRight() }
            return rotatedLeft()
        }
        return self
    }

    private var balanceFactor: Int { (left?.height ?? 0) - (right?.height ?? 0) }

    private func rotatedRight() -> RangeGroup {
        guard let root = left else { return self }
        left = root.right
        root.right = self
        updateSummary()
        root.updateSummary()
        return root
    }

    private func rotatedLeft() -> RangeGroup {
        guard let root = right else { return self }
        right = root.left
        root.left = self
        updateSummary()
        root.updateSummary()
        return root
    }

    private func updateSummary() {
        height = 1 + max(left?.height ?? 0, right?.height ?? 0)
        maxEnd = end
        if let left { maxEnd = Self.laterEnd(maxEnd, left.maxEnd) }
        if let right { maxEnd = Self.laterEnd(maxEnd, right.maxEnd) }
    }

    private static func laterEnd(_ one: Bytes?, _ other: Bytes?) -> Bytes? {
        guard let one, let other else { return nil }
        return one < other ? other : one
    }
}
