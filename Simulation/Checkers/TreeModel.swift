// TreeModel.swift: the tree of API v2 as its guide describes it, as simple as can be.
// Belongs here: what a change makes of it. Never here: which changes there were (TreeChecker.swift).

/// Keys and directories at one index.
struct TreeModel {
    /// A key.
    struct Key: Equatable {
        var value: String
        var created: Int64
        var modified: Int64
        /// Before this its time can't be over, in microseconds of virtual time; nil: it lives for ever.
        var expiresAt: UInt64?
    }

    // Looked up by path, sorted where they are listed.
    private(set) var keys: [String: Key] = [:]
    private(set) var directories: Set<String> = [""]

    /// The directories above a path, but for the root.
    private static func ancestors(_ path: String) -> [String] {
        var found: [String] = []
        for position in path.indices.dropFirst() where path[position] == "/" {
            found.append(String(path[..<position]))
        }
        return found
    }

    /// Whether a path lies in a directory.
    static func isDescendant(_ path: String, in directory: String) -> Bool {
        path.hasPrefix(directory + "/")
    }

    mutating func store(_ key: Key, at path: String) {
        keys[path] = key
        directories.formUnion(Self.ancestors(path))
    }

    mutating func remove(_ path: String) {
        keys[path] = nil
        guard directories.remove(path) != nil else { return }
        keys = keys.filter { !Self.isDescendant($0.key, in: path) }
        directories = directories.filter { !Self.isDescendant($0, in: path) }
    }

    /// The keys in a directory, by name.
    func keys(in directory: String) -> [(path: String, key: Key)] {
        keys.filter { Self.isDescendant($0.key, in: directory) }.sorted { $0.key < $1.key }
            .map { (path: $0.key, key: $0.value) }
    }
}
