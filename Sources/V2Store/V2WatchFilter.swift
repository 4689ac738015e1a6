// V2WatchFilter.swift: which events an API v2 watch receives.
// Belongs here: the matching rule. Never here: waiting for events (Services/V2).
// Source: etcd 3.5. A key is hidden if a component of its path starts with `_`. A recursive watch skips new events of
// hidden keys below its path. As in etcd, a watch from a past index does receive the past events of those keys.

package import Storage

package struct V2WatchFilter: Hashable, Sendable {
    package let path: [UInt8]
    let isRecursive: Bool

    package init(_ path: V2Path, isRecursive: Bool) {
        self.path = path.text
        self.isRecursive = isRecursive
    }

    /// Whether the watch receives an event.
    ///
    /// - Parameter isPast: whether the event happened before the watch started.
    package func includes(_ event: TreeEvent, isPast: Bool) -> Bool {
        guard !event.isRefresh else { return false }
        if event.path == path { return true }
        // Removing a directory also notifies the watches on its descendants.
        if event.removesDirectory, Self.isDescendant(path, in: event.path) { return true }
        guard isRecursive, Self.isDescendant(event.path, in: path) else { return false }
        return isPast || !Self.hasHiddenName(event.path[path.count...])
    }

    private static func isDescendant(_ path: [UInt8], in directory: [UInt8]) -> Bool {
        path.count > directory.count && path[directory.count] == UInt8(ascii: "/")
            && path.starts(with: directory)
    }

    private static func hasHiddenName(_ path: ArraySlice<UInt8>) -> Bool {
        zip(path, path.dropFirst()).contains { $0 == (UInt8(ascii: "/"), UInt8(ascii: "_")) }
    }
}
