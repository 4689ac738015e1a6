// V2Dump.swift: serializes the whole API v2 tree as the JSON of a recursive GET.
// Belongs here: node order, chunking. Never here: client reads (V2Reader.swift), files (Offline).

internal import Etcd
internal import Formatting
package import Storage

/// Produces the response to a recursive GET of the root, including hidden keys, in chunks of about 1 MiB.
///
/// The store must not change until the dump is complete.
package struct V2Dump {
    /// A directory whose JSON object is not closed yet.
    private struct Open {
        let node: TreeNode
        let path: [UInt8]
        /// The name of the last child that was written; nil before the first.
        var last: [UInt8]?
        /// Children after `last` that are read but not yet written.
        var next: ArraySlice<TreeNode> = []
    }

    private let tables: TreeTables
    private let times: V2Times
    private var open: [Open] = []
    private var json = V2JSON.event("get")
    private var hasBegun = false
    package private(set) var keyCount = 0

    package init(_ tables: TreeTables) throws(StorageError) {
        self.tables = tables
        let state = try tables.exist() ? tables.state() : TreeState(firstIndex: 0)
        times = V2Times(offset: state.offset, now: state.time + state.offset)
    }

    /// Returns the next chunk; nil at the end.
    package mutating func next() throws(StorageError) -> [UInt8]? {
        if !hasBegun {
            hasBegun = true
            begin(
                TreeNode(
                    parent: 0, name: [], directory: V2Path.Root.keys.rawValue, createdIndex: 0,
                    modifiedIndex: 0), path: [])
        }
        while let index = open.indices.last, json.bytes.count < Self.partBytes {
            if open[index].next.isEmpty, try tables.exist() {
                open[index].next = try tables.children(
                    of: open[index].node.directory, after: open[index].last ?? [],
                    limit: V2Limits.rowsPerRead)[...]
            }
            if let child = open[index].next.popFirst() {
                write(child, in: index)
                continue
            }
            if open[index].last != nil { json.endArray() }
            json.close(open[index].node)
            open.removeLast()
            if open.isEmpty { json.bytes = json.endLine() }
        }
        defer { json.bytes = [] }
        return json.bytes.isEmpty ? nil : json.bytes
    }

    private static let partBytes = 1 << 20

    /// Writes a key, or opens a directory so that its children are written next.
    private mutating func write(_ child: TreeNode, in index: Int) {
        if open[index].last == nil { json.beginArray("nodes") }
        open[index].last = child.name
        let path = open[index].path + [UInt8(ascii: "/")] + child.name
        guard !child.isDirectory else { return begin(child, path: path) }
        json.append(child, path: path, times)
        keyCount += 1
    }

    private mutating func begin(_ node: TreeNode, path: [UInt8]) {
        json.open(node, path: path, times)
        open.append(Open(node: node, path: path))
    }
}
