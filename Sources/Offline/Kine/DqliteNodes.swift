// DqliteNodes.swift: the directories of several nodes: whether they are of one cluster, and which has most.
// Belongs here: choosing. Never here: a directory's files (DqliteDirectory.swift).
// The first node of every cluster has the same id, and often the same address: only what the logs hold tells two apart.

internal import Member

/// The nodes of one cluster.
struct DqliteNodes {
    /// The node that would win an election: whose last entry has the greatest term and index.
    let newest: DqliteDirectory
    /// What there is to say about the choice.
    let notes: [String]

    /// - Throws: `refused` if one of them is of another cluster, or if that can't be told.
    init(_ nodes: [DqliteDirectory]) throws(CommandError) {
        var newest = nodes[0]
        var notes: [String] = []
        if nodes.count > 1 {
            var last: (term: UInt64, index: UInt64) = (0, 0)
            for node in nodes {
                let end = try node.end()
                notes.append("\(node.path) ends with entry \(end.index) of term \(end.term)")
                guard (end.term, end.index) > last else { continue }
                (newest, last) = (node, (end.term, end.index))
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
