// V2Tree.swift: executes API v2 writes on the leader's tip.
// Belongs here: validation and writes. Never here: forms, headers (Server/HTTP), the log.
// Source: etcd 3.5's responses; Documentation/clients/V2.md. Nothing is written until all checks have passed.

package import Etcd
internal import Formatting
package import Storage

/// The leader's writable API v2 tree; confined to the replica loop.
package final class V2Tree {
    let tables: TreeTables
    let reader: V2Reader
    /// The maximum number of nodes that one delete may remove.
    package var removalsMax: Int
    /// The tree's index (API v2's counter of changes), cached; nil until loaded.
    var lastIndex: Int64?
    /// The cached total size of the retained events, and the oldest event; nil until loaded.
    private var eventBytes: Int?
    private var firstEvent: (index: Int64, byteCount: Int)?
    /// Whether v2 auth is enabled, cached; nil until loaded.
    private var cachedIsAuthEnabled: Bool?
    package var clock = V2Clock()
    /// Called for each node that is written or removed.
    let noteChange: () -> Void

    package init(
        _ tables: TreeTables, removalsMax: Int, noteChange: @escaping () -> Void = {}
    ) {
        self.tables = tables
        reader = V2Reader(tables)
        self.removalsMax = removalsMax
        self.noteChange = noteChange
    }

    /// Executes a command; a rejected command changes no node and gets an error response.
    package func run(_ command: V2Command, now: Tick, isForwarded: Bool = false)
        throws(StorageError) -> V2Response
    {
        if try !tables.exist() {
            guard command.action == .put || command.action == .post else {
                return try respond(to: command, now: now)
            }
            try tables.create(
                TreeState(firstIndex: V2Limits.firstIndex, time: command.time, offset: 0))
        }
        try clock.begin(tables, requestTime: command.time, isForwarded: isForwarded, now: now)
        return try respond(to: command, now: now)
    }

    /// Returns the error response if v2 auth denies the command; nil if it is allowed.
    package func refusal(of command: V2Command) throws(StorageError) -> V2Response? {
        let response = try respondingV2 { () throws(V2Failure) in
            let checks =
                if let cachedIsAuthEnabled { cachedIsAuthEnabled } else {
                    try reader.isV2AuthEnabled()
                }
            cachedIsAuthEnabled = checks
            if checks { try reader.check(V2AccessRequirement(of: command), command.login) }
            return .empty
        }
        return response == .empty ? nil : response
    }

    package func isAuthEnabled() throws(StorageError) -> Bool {
        // Test whether an anonymous caller is denied root access, which happens only while auth is enabled.
        let response = try respondingV2 { () throws(V2Failure) in
            try reader.check(.root, nil)
            return .empty
        }
        return response != .empty
    }

    /// Rejects a command whose parent directory already has `entriesMax` entries.
    private func checkEntries(for command: V2Command) throws(V2Failure) {
        let names = V2Path(command.root, text: command.path.array).names
        let directory: TreeNode
        do throws(V2Failure) {
            directory = try reader.node(at: V2Path(command.root, names: Array(names.dropLast())))
        } catch .refused {
            // There is no directory to count: the command will create it, or will fail on the same path error.
            return
        }
        guard directory.isDirectory else { return }
        let limit = Int(min(command.entriesMax, UInt64(Int32.max)))
        let count = try wrappingStorageErrors { () throws(StorageError) in
            try tables.exist() ? tables.count(in: directory.directory, upTo: limit) : 0
        }
        guard count < limit else { throw .account(.directoryFull) }
    }

    private func respond(to command: V2Command, now: Tick) throws(StorageError) -> V2Response {
        try respondingV2 { () throws(V2Failure) in
            if command.entriesMax > 0 { try checkEntries(for: command) }
            if let account = command.account { return try change(account, command, now: now) }
            return try execute(command, V2Path(command.root, text: command.path.array), now: now)
        }
    }

    /// Executes a command on the node at `path`, which may be a key or an entry of the auth tree.
    func execute(
        _ command: V2Command, _ path: V2Path, now: Tick
    ) throws(V2Failure) -> V2Response {
        try execute(
            command,
            V2Change(
                command: command, path: path, time: clock.time(now), times: clock.times(now),
                expires: clock.expiry(after: command.timeToLive, now)))
    }

    /// Executes a command whose current time and expiry are already computed in `change`.
    func execute(_ command: V2Command, _ change: V2Change) throws(V2Failure) -> V2Response {
        guard change.path.names.count < V2Limits.depthMax else {
            throw try reader.refusal(
                .invalidField, Array("a path has at most \(V2Limits.depthMax - 1) names".utf8))
        }
        switch command.operation {
        case .set: return try set(change)
        case .create: return try create(change, inOrder: command.action == .post)
        case .update: return try update(change)
        case .compareAndSwap: return try compareAndSwap(change)
        case .delete: return try delete(change)
        case .compareAndDelete: return try compareAndDelete(change)
        case .expire:
            try wrappingStorageErrors { () throws(StorageError) in
                try expire(at: change.time, change.times)
            }
            return V2Response(index: try index(), body: [], isCreated: false)
        }
    }

    // MARK: index and events

    func index() throws(V2Failure) -> Int64 {
        if let lastIndex { return lastIndex }
        let found = try wrappingStorageErrors { () throws(StorageError) in try reader.index() }
        lastIndex = found
        return found
    }

    /// Records the change's event for watches and returns it as the response.
    func recordEvent(
        _ change: V2Change, _ operation: V2Command.Operation, _ node: TreeNode, path: [UInt8],
        former: TreeNode?, isRemoval: Bool = false
    ) throws(V2Failure) -> V2Response {
        let name = operation.rawValue
        let isWatchable = change.root == .keys
        var json = V2JSON.event(name)
        json.append(node, path: path, showsContent: !isRemoval, change.times)
        if let former {
            json.key("prevNode")
            json.append(former, path: path, change.times)
        }
        let body = json.endLine()
        lastIndex = node.modifiedIndex
        if !isWatchable { cachedIsAuthEnabled = nil }
        noteChange()
        try wrappingStorageErrors { () throws(StorageError) in
            try storeEvent(
                TreeEvent(
                    index: node.modifiedIndex, path: isWatchable ? path : [],
                    isRefresh: change.isRefresh || !isWatchable,
                    removesDirectory: isRemoval && node.isDirectory,
                    body: isWatchable ? body : []))
        }
        let omitsNodes = change.omitsNodes && !isRemoval
        return V2Response(
            index: node.modifiedIndex,
            body: omitsNodes ? Array("{\"action\":\"\(name)\"}\n".utf8) : body,
            isCreated: operation == .create || operation == .set && former == nil)
    }

    /// Stores an event, and evicts the oldest events that exceed the count or size limit.
    func storeEvent(_ event: TreeEvent) throws(StorageError) {
        var bytes = if let eventBytes { eventBytes } else { try tables.eventBytes() }
        try tables.add(event)
        bytes += event.body.count
        var first = if let firstEvent { firstEvent } else { try tables.firstEvent() }
        while let oldest = first, oldest.index < event.index,
            oldest.index <= event.index - V2Limits.eventsMax || bytes > V2Limits.eventBytesMax
        {
            try tables.removeEvent(oldest.index)
            bytes -= oldest.byteCount
            first = try tables.firstEvent()
        }
        firstEvent = first
        eventBytes = bytes
    }

    // MARK: writing

    private func set(_ change: V2Change) throws(V2Failure) -> V2Response {
        var former: TreeNode?
        do throws(V2Failure) {
            former = try reader.node(at: change.path)
        } catch .refused(let error) where error.code == .keyNotFound && !change.isRefresh {
            former = nil
        }
        try refuseRoot(change.path)
        if let former, former.isDirectory { throw try reader.refusal(.notAFile, change.path.text) }
        let value = change.isRefresh ? former?.value ?? [] : change.value
        let node = try insertNode(change.path, value, change, former: former)
        return try recordEvent(change, .set, node, path: change.path.text, former: former)
    }

    private func create(_ change: V2Change, inOrder: Bool) throws(V2Failure) -> V2Response {
        var path = change.path
        if inOrder {
            // Zero-padding makes the names sort numerically.
            let digits = String(try index() + 1)
            let name = String(repeating: "0", count: max(0, 20 - digits.utf8.count)) + digits
            path = V2Path(path.root, names: path.names + [Array(name.utf8)])
        }
        try refuseRoot(path)
        do throws(V2Failure) {
            _ = try reader.node(at: path)
            throw try reader.refusal(.keyExists, path.text)
        } catch .refused(let error) where error.code == .keyNotFound {
            let node = try insertNode(path, change.value, change)
            return try recordEvent(change, .create, node, path: path.text, former: nil)
        }
    }

    /// Inserts a node and creates missing parent directories; no ancestor may be a key.
    ///
    /// - Parameter former: the node being replaced, if any.
    private func insertNode(
        _ path: V2Path, _ value: [UInt8], _ change: V2Change, former: TreeNode? = nil
    ) throws(V2Failure) -> TreeNode {
        let index = try index() + 1
        return try wrappingStorageErrors { () throws(StorageError) in
            var parent = former?.parent ?? path.root.rawValue
            for name in path.names.dropLast() where former == nil {
                if let found = try tables.node(in: parent, named: name) {
                    parent = found.directory
                    continue
                }
                let made = TreeNode(
                    parent: parent, name: name, directory: try freshDirectory(),
                    createdIndex: index, modifiedIndex: index)
                try tables.set(made)
                noteChange()
                parent = made.directory
            }
            let node = TreeNode(
                parent: parent, name: path.names.last ?? [],
                directory: change.isDirectory ? try freshDirectory() : 0,
                value: change.isDirectory ? [] : value, createdIndex: index, modifiedIndex: index,
                expires: change.expires)
            try tables.set(node)
            return node
        }
    }

    private func freshDirectory() throws(StorageError) -> Int64 {
        max(try tables.lastDirectory() + 1, V2Limits.firstDirectory)
    }

    private func refuseRoot(_ path: V2Path) throws(V2Failure) {
        guard !path.names.isEmpty else {
            throw try reader.refusal(.rootIsReadOnly, [UInt8(ascii: "/")])
        }
    }

    /// Updates a key, or a directory's TTL.
    ///
    /// This follows etcd 3.4; etcd 3.5 refuses to update a directory, contrary to its documentation.
    private func update(_ change: V2Change) throws(V2Failure) -> V2Response {
        try refuseRoot(change.path)
        let former = try reader.node(at: change.path)
        guard !former.isDirectory || change.value.isEmpty else {
            throw try reader.refusal(.notAFile, change.path.text)
        }
        return try rewrite(former, change, .update)
    }

    private func compareAndSwap(_ change: V2Change) throws(V2Failure) -> V2Response {
        try refuseRoot(change.path)
        return try rewrite(try matchingKey(change), change, .compareAndSwap)
    }

    private func rewrite(
        _ former: TreeNode, _ change: V2Change, _ operation: V2Command.Operation
    ) throws(V2Failure) -> V2Response {
        var node = former
        if !change.isRefresh, !node.isDirectory { node.value = change.value }
        node.modifiedIndex = try index() + 1
        node.expires = change.expires
        try wrappingStorageErrors { () throws(StorageError) in try tables.set(node) }
        return try recordEvent(change, operation, node, path: change.path.text, former: former)
    }

    /// Returns the key at the change's path; throws `compareFailed` unless it meets the conditions.
    private func matchingKey(_ change: V2Change) throws(V2Failure) -> TreeNode {
        let node = try reader.node(at: change.path)
        guard !node.isDirectory else { throw try reader.refusal(.notAFile, change.path.text) }
        let isIndexMet = change.previousIndex == 0 || change.previousIndex == node.modifiedIndex
        let isValueMet = change.previousValue.isEmpty || change.previousValue == node.value
        guard !isIndexMet || !isValueMet else { return node }
        let values = "[".utf8 + change.previousValue + " != ".utf8 + node.value + "]".utf8
        let indexes = "[\(UInt64(bitPattern: change.previousIndex)) != \(node.modifiedIndex)]".utf8
        let cause =
            isIndexMet ? Array(values) : isValueMet ? Array(indexes) : values + " ".utf8 + indexes
        throw try reader.refusal(.compareFailed, cause)
    }

    // MARK: removing

    private func delete(_ change: V2Change) throws(V2Failure) -> V2Response {
        try refuseRoot(change.path)
        let former = try reader.node(at: change.path)
        if former.isDirectory {
            guard change.isDirectory || change.isRecursive else {
                throw try reader.refusal(.notAFile, change.path.text)
            }
            if !change.isRecursive,
                try wrappingStorageErrors({ () throws(StorageError) in
                    try !tables.children(of: former.directory, limit: 1).isEmpty
                })
            {
                throw try reader.refusal(.directoryNotEmpty, change.path.text)
            }
            try refuseTooManyRemovals(below: former.directory)
        }
        return try remove(former, change, .delete)
    }

    private func compareAndDelete(_ change: V2Change) throws(V2Failure) -> V2Response {
        try remove(try matchingKey(change), change, .compareAndDelete)
    }

    /// Rejects a delete that would remove more than `removalsMax` nodes below a directory.
    private func refuseTooManyRemovals(below directory: Int64) throws(V2Failure) {
        var left = [directory]
        var count = 0
        while let next = left.popLast() {
            try wrappingStorageErrors { () throws(StorageError) in
                count += try tables.count(in: next, upTo: removalsMax + 1)
                if count <= removalsMax { left += try tables.directories(in: next) }
            }
            guard count <= removalsMax else {
                throw .refused(
                    V2Error(
                        .raftInternal,
                        cause:
                            "more than \(removalsMax) keys: delete the directories in it one by one"
                    ))
            }
        }
    }

    func remove(
        _ former: TreeNode, _ change: V2Change, _ operation: V2Command.Operation
    ) throws(V2Failure) -> V2Response {
        var node = former
        node.modifiedIndex = try index() + 1
        try wrappingStorageErrors { () throws(StorageError) in
            if operation == .expire { return try unlink(former) }
            var budget = Int.max
            if former.isDirectory { _ = try empty(former.directory, budget: &budget) }
            try tables.remove(former)
        }
        return try recordEvent(
            change, operation, node, path: change.path.text, former: former, isRemoval: true)
    }

    /// Removes up to `budget` nodes below a directory; returns true if the directory is then empty.
    func empty(_ directory: Int64, budget: inout Int) throws(StorageError) -> Bool {
        // The stack of directories being emptied, each with its node in the parent (nil for the top one).
        var open: [(number: Int64, node: TreeNode?)] = [(directory, nil)]
        while let last = open.last {
            guard budget > 0 else { return false }
            guard let child = try tables.children(of: last.number, limit: 1).first else {
                open.removeLast()
                if let node = last.node {
                    try tables.remove(node)
                    budget -= 1
                    noteChange()
                }
                continue
            }
            if child.isDirectory {
                open.append((child.directory, child))
            } else {
                try tables.remove(child)
                budget -= 1
                noteChange()
            }
        }
        return true
    }
}
