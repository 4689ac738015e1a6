// V2Expiry.swift: when nodes of API v2 end, and their end.
// Belongs here: the tree's own time. Never here: when a member looks (Services/V2), how times are told (V2JSON.swift).
//
// Nodes end by a time that only leaders count, each by its own clock, from where the one before wrote it down. While
// nobody leads it stands still. So no clock that is wrong or jumps lets a key end early; after a change of leaders keys
// live longer by what was not written down.

internal import Etcd
internal import Storage

/// One change on its way: what the client asked for, and the time.
struct V2Change {
    let path: V2Path
    let value: [UInt8]
    let isDirectory: Bool
    let isRecursive: Bool
    let previousValue: [UInt8]
    let previousIndex: Int64
    let isRefresh: Bool
    let omitsNodes: Bool
    /// The tree's own time.
    let time: Int64
    let times: V2Times
    /// In the tree's time; 0 for never.
    let expires: Int64

    var root: V2Path.Root { path.root }

    init(_ command: V2Command, _ path: V2Path, time: Int64, times: V2Times, expires: Int64) {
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

/// The tree's time under one leader.
struct V2Clock {
    /// The time at a moment of the leader's clock; nil if no command has begun it.
    private var base: (time: Int64, tick: Tick)?
    /// Whether `written` was read.
    private var hasBegun = false
    private var written = TreeState(firstIndex: 0)

    /// The time, in nanoseconds.
    func time(_ now: Tick) -> Int64 {
        guard let base else { return 0 }
        return base.time + Int64(now.since(base.tick)) * 1_000_000
    }

    /// How times are told to clients now.
    func times(_ now: Tick) -> V2Times {
        V2Times(offset: written.offset, now: time(now) + written.offset)
    }

    /// When something with so many seconds left ends from now on; 0 for never, also if that is beyond all dates.
    func expiry(after seconds: UInt64?, _ now: Tick) -> Int64 {
        guard let seconds, let whole = Int64(exactly: seconds) else { return 0 }
        #if SIMULATION
            let second: Int64 = ServerBug.treeKeyHalved.isPlanted ? 500_000_000 : 1_000_000_000
        #else
            let second: Int64 = 1_000_000_000
        #endif
        let (length, lengthOverflows) = whole.multipliedReportingOverflow(by: second)
        let (end, endOverflows) = (time(now) + written.offset).addingReportingOverflow(length)
        return lengthOverflows || endOverflows || end > V2Limits.expiryMax ? 0 : end - written.offset
    }

    /// Goes on from what is written down, without a leader's clock.
    mutating func begin(with state: TreeState) { (hasBegun, written) = (true, state) }

    /// Goes on from the clock of the writer before this one, whose last batch is void.
    mutating func resume(from former: V2Clock) { base = former.base }

    /// Goes on from the time that was written down last, and writes it down again if that is long ago.
    ///
    /// - Parameter requestTime: the time since 1970 by the clock of the member that was asked.
    mutating func begin(
        _ tables: TreeTables, requestTime: Int64, now: Tick
    ) throws(StorageError) {
        if !hasBegun {
            hasBegun = true
            written = try tables.state()
            written.time = max(written.time, time(now))
            // Nothing ends by it: it may as well be the right one.
            if try tables.firstExpiring() == nil { written.time = max(written.time, requestTime) }
            base = (written.time, now)
            // This clock counts whole milliseconds: nobody is to see more seconds left than were asked for.
            written.offset = requestTime - written.time - 1_000_000
            return try tables.set(written)
        }
        let time = time(now)
        guard time - written.time >= V2Limits.timeLagMax else { return }
        written.time = time
        try tables.set(written)
    }

    /// Counts a node whose time was over.
    mutating func noteExpired(_ tables: TreeTables) throws(StorageError) {
        written.expired += 1
        try tables.set(written)
    }
}

extension V2Tree {
    /// Ends what has outlived its time, as far as goes into one batch.
    ///
    /// - Parameters:
    ///   - time: the tree's own.
    ///   - times: how clients are told of it.
    func expire(at time: Int64, _ times: V2Times) throws(StorageError) {
        guard try tables.exist() else { return }
        var bytes = 0
        for _ in 0..<V2Limits.expiriesPerBatchMax {
            guard let node = try tables.firstExpiring(), node.expires <= time else { break }
            guard bytes < V2Limits.bytesPerExpiryMax else { return }
            bytes += node.value.count
            guard let path = try path(of: node) else {
                // Its directory has ended, and it with that.
                try unlink(node)
                noteChange()
                continue
            }
            var command = V2Command(.delete, path)
            command.isRecursive = true
            let change = V2Change(command, path, time: time, times: times, expires: 0)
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

    /// Takes a node out of its place; what lies in a directory is cleared later, for it may be much.
    func unlink(_ node: TreeNode) throws(StorageError) {
        try tables.remove(node)
        guard node.isDirectory else { return }
        try tables.set(
            TreeNode(
                parent: V2Limits.expiredDirectories, name: Array(String(node.directory).utf8),
                directory: node.directory, createdIndex: 0, modifiedIndex: 0))
    }

    /// Clears directories that have ended, as far as goes into one batch.
    private func clearExpiredDirectories() throws(StorageError) {
        var budget = V2Limits.removalsPerExpiryMax
        while let node = try tables.children(of: V2Limits.expiredDirectories, limit: 1).first {
            guard try empty(node.directory, budget: &budget) else { return }
            try tables.remove(node)
        }
    }

    /// Where a node lies.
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
