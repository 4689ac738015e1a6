// TreeModel.swift: a minimal reference model of the API v2 key tree, following etcd's v2 documentation.
// Belongs here: the effect of a change. Never here: which changes occurred (TreeChecker.swift).

/// Keys and directories at one index.
struct TreeModel {
    struct Key: Equatable {
        var value: String
        var created: Int64
        var modified: Int64
        /// The earliest allowed expiry, in microseconds of virtual time; nil if the key has no TTL.
        var expiresAt: UInt64?
    }

    // Indexed by path; listings are sorted to stay deterministic.
    private(set) var keys: [String: Key] = [:]
    private(set) var directories: Set<String> = [""]

    /// The ancestor directories of a path, excluding the root.
    private static func ancestors(_ path: String) -> [String] {
        var found: [String] = []
        for position in path.indices.dropFirst() where path[position] == "/" {
            found.append(String(path[..<position]))
        }
        return found
    }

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

    /// The keys below a directory, sorted by path.
    func keys(in directory: String) -> [(path: String, key: Key)] {
        keys.filter { Self.isDescendant($0.key, in: directory) }.sorted { $0.key < $1.key }
            .map { (path: $0.key, key: $0.value) }
    }
}
