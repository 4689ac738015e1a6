// V2WatchFilter.swift: which events a watch of API v2 is told.
// Belongs here: the rule. Never here: waiting (Services/V2).
// Source: etcd 3.5. What is hidden is told to those who wait for it by name; a watch that begins in the past hears of
// hidden keys below its path too, as there.

package import Storage

/// What a watch waits for.
package struct V2WatchFilter: Hashable, Sendable {
    package let path: [UInt8]
    let isRecursive: Bool

    package init(_ path: V2Path, isRecursive: Bool) {
        self.path = path.text
        self.isRecursive = isRecursive
    }

    /// Whether it is told an event.
    ///
    /// - Parameter isPast: whether the event was there before the watch.
    package func includes(_ event: TreeEvent, isPast: Bool) -> Bool {
        guard !event.isRefresh else { return false }
        if event.path == path { return true }
        // Whoever waits for something that went with its directory has to know.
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
