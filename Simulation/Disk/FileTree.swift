// FileTree.swift: the names of a simulated disk, both as programs see them and as they survive a power loss.
// Belongs here: directories and their durability. Never here: contents (FileContents.swift), failures.
// Source: POSIX.1-2017 and ext4: syncing a directory makes its entries durable, syncing a file its contents.

/// A file, which its names and its open descriptors share.
final class Inode {
    var contents: FileContents

    init(_ contents: FileContents = FileContents()) { self.contents = contents }
}

/// The directories "." and "/" always exist.
struct FileTree {
    enum Node {
        case file(Inode)
        case directory
    }

    private struct NameChange {
        var directory: String
        var removed: String?
        var added: (name: String, node: Node)?

        func apply(to names: inout [String: Node]) {
            if let removed { names[removed] = nil }
            if let added { names[added.name] = added.node }
        }
    }

    private(set) var names: [String: Node] = [:]
    private var durableNames: [String: Node] = [:]
    private var unsynced: [NameChange] = []

    func inode(_ path: String) -> Inode? {
        if case .file(let inode)? = names[path] { inode } else { nil }
    }

    var usedBytes: UInt64 {
        names.values.reduce(0) { sum, node in
            if case .file(let inode) = node { sum + UInt64(inode.contents.size) } else { sum }
        }
    }

    func list(_ directory: String) -> [String] {
        names.keys.filter { Self.parent(of: $0) == directory }
            .map { String($0.dropFirst(directory == "." ? 0 : directory.count + 1)) }
            .sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// Whether all directories above `path` exist.
    func hasParents(of path: String) -> Bool {
        let parent = Self.parent(of: path)
        guard parent != ".", parent != "/" else { return true }
        guard case .directory? = names[parent] else { return false }
        return hasParents(of: parent)
    }

    /// Adds or replaces a name, and atomically removes `oldPath`.
    mutating func add(_ node: Node, at path: String, from oldPath: String? = nil) {
        record(NameChange(directory: Self.parent(of: path), removed: oldPath, added: (path, node)))
    }

    mutating func addDurably(_ node: Node, at path: String) {
        names[path] = node
        durableNames[path] = node
    }

    mutating func remove(_ path: String) {
        record(NameChange(directory: Self.parent(of: path), removed: path))
    }

    mutating func sync(directory: String) {
        for change in unsynced where change.directory == directory {
            change.apply(to: &durableNames)
        }
        unsynced.removeAll { $0.directory == directory }
    }

    /// Returns the tree after a power loss, in which `survives` decides on each unsynced change of a name.
    ///
    /// - Parameter tear: returns what remains of a file. It is called once for each file, in the order of the names,
    ///   so that the same seed tears the same sectors.
    func afterPowerLoss(_ survives: () -> Bool, tear: (Inode) -> Inode) -> FileTree {
        var survivors = durableNames
        for change in unsynced where survives() { change.apply(to: &survivors) }
        var next = FileTree()
        // A file has two names if only the later of two renames survives.
        var torn: [ObjectIdentifier: Inode] = [:]
        // Sorting visits a directory before its entries.
        for (name, node) in survivors.sorted(by: { $0.key < $1.key })
        where next.hasParents(of: name) {
            guard case .file(let inode) = node else {
                next.addDurably(node, at: name)
                continue
            }
            let survivor = torn[ObjectIdentifier(inode)] ?? tear(inode)
            torn[ObjectIdentifier(inode)] = survivor
            next.addDurably(.file(survivor), at: name)
        }
        return next
    }

    private mutating func record(_ change: NameChange) {
        change.apply(to: &names)
        unsynced.append(change)
    }

    private static func parent(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
