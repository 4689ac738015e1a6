// V2Replay.swift: replays the API v2 requests in etcd's log during a migration.
// Belongs here: reproducing etcd's times and indexes. Never here: request semantics (V2Tree.swift), reading the log
// (Offline/Migration).
// During replay, tree time (see V2Expiry.swift) equals Unix time.

internal import Etcd
package import Storage

extension V2Tree {
    /// Creates the tables for an imported tree.
    package func begin(with state: TreeState) throws(StorageError) {
        try tables.create(state)
        clock.begin(with: state)
    }

    /// Replays a request; returns the size of its response, or 0 if it was rejected or produced no event.
    ///
    /// - Parameters:
    ///   - time: the time of the request, in Unix nanoseconds.
    ///   - expires: the node's expiry in Unix nanoseconds; 0 for never.
    ///   - updatesDirectories: whether the source server could update a directory's TTL, as etcd could up to 3.4.
    package func replay(
        _ command: V2Command, at time: Int64, expires: Int64, updatesDirectories: Bool
    ) throws(StorageError) -> Int {
        // Like etcd, treat a new node's expiry before the year 2000 as none: it comes from a TTL that overflowed.
        let makesNode = command.operation == .set || command.operation == .create
        let neverExpires =
            expires > V2Limits.expiryMax || makesNode && expires < Self.earliestExpiry
        let change = V2Change(
            command: command, path: V2Path(command.root, text: command.path.array), time: time,
            times: V2Times(offset: 0, now: time), expires: neverExpires ? 0 : expires)
        do throws(V2Failure) {
            if command.operation == .update, !change.path.names.isEmpty {
                let node = try reader.node(at: change.path)
                if node.isDirectory {
                    if updatesDirectories, change.value.isEmpty { try update(node, change) }
                    return 0
                }
            }
            if change.root == .auth, change.path.names.isEmpty {
                try replayAuthRootCreation(command)
                return 0
            }
            var byteCount = 0
            repeat {
                byteCount += try execute(command, change).body.count
            } while try hasMoreToExpire(command, by: time)
            return byteCount
        } catch {
            guard case .store(let failure) = error else { return 0 }
            throw failure
        }
    }

    /// Updates a directory's TTL; its modified index is unchanged, as in etcd.
    private func update(_ directory: TreeNode, _ change: V2Change) throws(V2Failure) {
        var node = directory
        node.expires = change.expires
        try wrappingStorageErrors { () throws(StorageError) in
            try tables.set(node)
            try skipIndex()
        }
    }

    /// 2000-01-01, in nanoseconds since 1970.
    private static let earliestExpiry: Int64 = 946_684_800_000_000_000

    /// Replays etcd's creation of the auth root; that root always exists in this tree, so only the index advances.
    private func replayAuthRootCreation(_ command: V2Command) throws(V2Failure) {
        try wrappingStorageErrors { () throws(StorageError) in
            guard command.operation == .create,
                try tables.children(of: V2Path.Root.auth.rawValue, limit: 1).isEmpty
            else { return }
            try skipIndex()
        }
    }

    /// Whether an expire command hit its batch limit and left expired nodes behind.
    private func hasMoreToExpire(_ command: V2Command, by time: Int64) throws(V2Failure) -> Bool {
        guard command.action == .expire else { return false }
        return try wrappingStorageErrors { () throws(StorageError) in
            try tables.firstExpiring().map { $0.expires <= time } ?? false
        }
    }

    /// Advances the tree's index (its counter of changes) for a change that no watch reports.
    package func skipIndex() throws(StorageError) {
        let index = if let lastIndex { lastIndex + 1 } else { try reader.index() + 1 }
        lastIndex = index
        try storeEvent(TreeEvent(index: index, path: [], isRefresh: true, body: []))
    }

    /// Finishes the replay by persisting the tree time from which leaders continue.
    package func end(at time: Int64) throws(StorageError) {
        var state = try tables.state()
        state.time = time
        try tables.set(state)
    }
}
