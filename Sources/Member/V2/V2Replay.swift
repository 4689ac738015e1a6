// V2Replay.swift: carries out what another server's log has for API v2.
// Belongs here: the times and indexes of that server. Never here: what a request does (V2Tree.swift), reading the log
// (Offline/Migration).
// The tree's own time is the time since 1970 here, until a leader counts it.

internal import Etcd
package import Storage

extension V2Tree {
    /// Makes the tables for a tree that comes from elsewhere.
    package func begin(with state: TreeState) throws(StorageError) {
        try tables.create(state)
        clock.begin(with: state)
    }

    /// Carries out a request, or refuses it; returns how many bytes tell of it, 0 if it was refused.
    ///
    /// - Parameters:
    ///   - time: when that was, in nanoseconds since 1970.
    ///   - expires: when the key or directory ends, in the same; 0 for never.
    ///   - updatesDirectories: whether that server gave directories another time to live, as etcd did up to 3.4.
    package func replay(
        _ command: V2Command, at time: Int64, expires: Int64, updatesDirectories: Bool
    ) throws(StorageError) -> Int {
        // etcd takes an early end for none where it makes a node: a long time to live overflows there.
        let makesNode = command.operation == .set || command.operation == .create
        let neverExpires = expires > V2Limits.expiryMax || makesNode && expires < Self.earliestExpiry
        let change = V2Change(
            command, V2Path(command.root, command.path.array), time: time,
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
                try makeAccounts(command)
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

    /// Gives a directory another time to live; its own index stays what it was, as in etcd.
    private func update(_ directory: TreeNode, _ change: V2Change) throws(V2Failure) {
        var node = directory
        node.expires = change.expires
        try storingV2 { () throws(StorageError) in
            try tables.set(node)
            try skipIndex()
        }
    }

    /// 2000-01-01, in nanoseconds since 1970.
    private static let earliestExpiry: Int64 = 946_684_800_000_000_000

    /// Counts the directory that etcd makes before its first user; here it is always there.
    private func makeAccounts(_ command: V2Command) throws(V2Failure) {
        try storingV2 { () throws(StorageError) in
            guard command.operation == .create,
                try tables.children(of: V2Path.Root.auth.rawValue, limit: 1).isEmpty
            else { return }
            try skipIndex()
        }
    }

    /// Whether an expiry has left something to the next one.
    private func hasMoreToExpire(_ command: V2Command, by time: Int64) throws(V2Failure) -> Bool {
        guard command.action == .expire else { return false }
        return try storingV2 { () throws(StorageError) in
            try tables.firstExpiring().map { $0.expires <= time } ?? false
        }
    }

    /// Counts a change of what no client sees: its index is used up.
    package func skipIndex() throws(StorageError) {
        let index = if let lastIndex { lastIndex + 1 } else { try reader.index() + 1 }
        lastIndex = index
        try keep(TreeEvent(index: index, path: [], isRefresh: true, body: []))
    }

    /// Writes down the time from which leaders count on.
    package func end(at time: Int64) throws(StorageError) {
        var state = try tables.state()
        state.time = time
        try tables.set(state)
    }
}
