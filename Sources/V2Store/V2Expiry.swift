// V2Expiry.swift: TTL expiry of API v2 nodes.
// Belongs here: tree time, expiry. Never here: when expiry runs (Services/V2), formatting times (V2JSON.swift).
//
// Nodes expire by *tree time*, a clock that is stored with the tree. Each leader resumes from the last persisted value
// and advances it by its own monotonic clock. Without a leader, tree time stands still. A wrong or jumping wall clock
// therefore never expires a key early. A leader change extends TTLs by the time that the old leader had not persisted.
// Clients see dates, which a stored offset derives from tree time. That offset follows the leader's wall clock.

internal import Etcd
internal import Storage

/// A command being executed, with the current time and the node's expiry in tree time.
struct V2Change {
    let path: V2Path
    let value: [UInt8]
    let isDirectory: Bool
    let isRecursive: Bool
    let previousValue: [UInt8]
    let previousIndex: Int64
    let isRefresh: Bool
    let omitsNodes: Bool
    /// The current tree time, in nanoseconds.
    let time: Int64
    let times: V2Times
    /// The node's expiry in tree time; 0 for never.
    let expires: Int64

    var root: V2Path.Root { path.root }

    init(command: V2Command, path: V2Path, time: Int64, times: V2Times, expires: Int64) {
        self.path = path
        value = command.value.array
        isDirectory = command.isDirectory
        isRecursive = command.isRecursive
        previousValue = command.previousValue.array
        previousIndex = Int64(bitPattern: command.previousIndex)
        isRefresh = command.isRefresh && command.operation != .create
        omitsNodes = command.omitsNodes
        self.time = time
        self.times = times
        self.expires = expires
    }
}

/// Tracks tree time during one leader's term.
package struct V2Clock {
    /// A tree time, and the leader's monotonic time at the same moment; nil until the first command.
    private var base: (time: Int64, tick: Tick)?
    /// Whether `written`, the tree's last persisted state, has been loaded.
    private var hasBegun = false
    private var written = TreeState(firstIndex: 0)
    /// Whether a command has carried the wall clock of the leader itself, which may not serve API v2.
    private var hasOwnTime = false

    /// Returns the tree time in nanoseconds.
    func time(_ now: Tick) -> Int64 {
        guard let base else { return 0 }
        return base.time + Int64(now.since(base.tick)) * 1_000_000
    }

    /// Returns the conversion from tree time to the times that clients see.
    func times(_ now: Tick) -> V2Times {
        V2Times(offset: written.offset, now: time(now) + written.offset)
    }

    /// Returns the tree time at which a TTL that starts now ends; 0 (never) if there is no TTL or it is too long.
    func expiry(after seconds: UInt64?, _ now: Tick) -> Int64 {
        guard let seconds, let whole = Int64(exactly: seconds) else { return 0 }
        #if SIMULATION
            let second: Int64 = ServerBug.treeKeyHalved.isPlanted ? 500_000_000 : 1_000_000_000
        #else
            let second: Int64 = 1_000_000_000
        #endif
        let (length, lengthOverflows) = whole.multipliedReportingOverflow(by: second)
        let (end, endOverflows) = (time(now) + written.offset).addingReportingOverflow(length)
        return lengthOverflows || endOverflows || end > V2Limits.expiryMax
            ? 0 : end - written.offset
    }

    /// Starts from a persisted state without a leader's clock, to replay etcd's log in a migration.
    mutating func begin(with state: TreeState) {
        hasBegun = true
        written = state
    }

    /// Continues the clock of the previous executor, which was replaced when its last batch was discarded.
    package mutating func resume(from former: V2Clock) {
        base = former.base
        hasOwnTime = former.hasOwnTime
    }

    /// Starts the clock from the persisted tree time on the first call; later calls persist it every `timeLagMax`.
    ///
    /// - Parameters:
    ///   - requestTime: Unix time in nanoseconds on the member that received the request.
    ///   - isForwarded: whether that member is not the leader.
    mutating func begin(
        _ tables: TreeTables, requestTime: Int64, isForwarded: Bool, now: Tick
    ) throws(StorageError) {
        let isFirst = !hasBegun
        if isFirst {
            hasBegun = true
            written = try tables.state()
            written.time = max(written.time, time(now))
            // No node has a TTL, so tree time can safely jump forward to the wall clock.
            if try tables.firstExpiring() == nil { written.time = max(written.time, requestTime) }
            base = (written.time, now)
        }
        if !isForwarded { hasOwnTime = true }
        let time = time(now)
        // Subtract 1 ms, the tick resolution, so that clients never see a TTL above the one they set.
        let offset = requestTime - time - 1_000_000
        var isStep = !V2Limits.clockErrors.contains(offset - written.offset)
        // One follower's wrong clock must not move the dates of all existing nodes.
        if isStep, isForwarded, hasOwnTime { isStep = try tables.firstExpiring() == nil }
        guard isFirst || isStep || time - written.time >= V2Limits.timeLagMax else { return }
        if isFirst || isStep { written.offset = offset }
        written.time = time
        try tables.set(written)
    }

    /// Increments the persisted count of expired nodes.
    mutating func noteExpired(_ tables: TreeTables) throws(StorageError) {
        written.expired += 1
        try tables.set(written)
    }
}

extension V2Tree {
    /// Removes the nodes that have expired at tree time `time`, up to the limits of one batch.
    func expire(at time: Int64, _ times: V2Times) throws(StorageError) {
        guard try tables.exist() else { return }
        var bytes = 0
        for _ in 0..<V2Limits.expiriesPerBatchMax {
            guard let node = try tables.firstExpiring(), node.expires <= time else { break }
            guard bytes < V2Limits.bytesPerExpiryMax else { return }
            bytes += node.value.count
            guard let path = try path(of: node) else {
                // The node is inside an expired directory, so it is removed without an event.
                try unlink(node)
                noteChange()
                continue
            }
            var command = V2Command(.delete, path: path)
            command.isRecursive = true
            let change = V2Change(
                command: command, path: path, time: time, times: times, expires: 0)
            try clock.noteExpired(tables)
            do throws(V2Failure) {
                bytes += try remove(node, change, .expire).body.count
            } catch {
                guard case .store(let failure) = error else {
                    preconditionFailure("the end of a key was refused: \(error)")
                }
                throw failure
            }
        }
        try clearExpiredDirectories()
    }

    /// Removes a node from its parent; a directory's contents, which may be large, are queued for later removal.
    func unlink(_ node: TreeNode) throws(StorageError) {
        try tables.remove(node)
        guard node.isDirectory else { return }
        try tables.set(
            TreeNode(
                parent: V2Limits.expiredDirectories, name: Array(String(node.directory).utf8),
                directory: node.directory, createdIndex: 0, modifiedIndex: 0))
    }

    /// Removes the contents of expired directories, up to the limit of one batch.
    private func clearExpiredDirectories() throws(StorageError) {
        var budget = V2Limits.removalsPerExpiryMax
        while let node = try tables.children(of: V2Limits.expiredDirectories, limit: 1).first {
            guard try empty(node.directory, budget: &budget) else { return }
            try tables.remove(node)
        }
    }

    /// Returns a node's path; nil if it is inside an expired directory.
    private func path(of node: TreeNode) throws(StorageError) -> V2Path? {
        var names = [node.name]
        var directory = node.parent
        while let location = try tables.location(ofDirectory: directory) {
            names.append(location.name)
            directory = location.parent
        }
        return V2Path.Root(rawValue: directory).map { V2Path($0, names: names.reversed()) }
    }
}
