// DqliteNodes.swift: checks that several dqlite directories belong to one cluster, and picks the most up-to-date one.
// Belongs here: that choice. Never here: a directory's files (DqliteDirectory.swift).
// Every cluster's first node has the same ID, and often the same address, so only log contents distinguish clusters.

internal import Member

struct DqliteNodes {
    /// The node that would win an election: its last entry has the highest term, then index.
    let newest: DqliteDirectory
    /// Messages that explain the choice to the operator.
    let notes: [String]

    /// - Throws: `refused` if a node belongs to another cluster, or if that cannot be ruled out.
    init(_ nodes: [DqliteDirectory]) throws(CommandError) {
        var newest = nodes[0]
        var notes: [String] = []
        if nodes.count > 1 {
            var last: (term: UInt64, index: UInt64) = (0, 0)
            for node in nodes {
                let end = try node.end()
                notes.append("\(node.path) ends with entry \(end.index) of term \(end.term)")
                guard (end.term, end.index) > last else { continue }
                newest = node
                last = (end.term, end.index)
            }
            notes.append("using \(newest.path)")
            let outline = try newest.outline()
            for node in nodes where node !== newest {
                try Self.check(node.outline().relation(to: outline), of: node, newest)
            }
        }
        self.newest = newest
        self.notes = notes
    }

    private static func check(
        _ relation: EtcdLogOutline.Relation, of node: DqliteDirectory, _ newest: DqliteDirectory
    ) throws(CommandError) {
        switch relation {
        case .common: return
        case .diverged(let entry):
            throw .refused(
                "\(node.path) and \(newest.path) belong to different clusters: entry \(entry) differs. Nothing was "
                    + "created. Pass only the directories of one cluster")
        case .disjoint:
            throw .refused(
                "cannot tell whether \(node.path) and \(newest.path) belong to one cluster: their logs have no entry "
                    + "in common. Nothing was created. Pass only the directory of the node that ran last"
            )
        }
    }
}
