// V2Reader.swift: reads of the API v2 tree, on any member.
// Belongs here: node lookup, listings, event history. Never here: writes (V2Tree.swift), choosing the state to read.

internal import Etcd
internal import Formatting
package import Storage

package enum V2Failure: Error {
    case refused(V2Error)
    /// An error in a request about users or roles, or a denial of access.
    case account(V2AccountRefusal)
    case store(StorageError)
}

/// Runs a storage operation and wraps its error in `V2Failure`.
@inline(__always)
func wrappingStorageErrors<Result>(
    _ body: () throws(StorageError) -> Result
) throws(V2Failure) -> Result {
    do throws(StorageError) {
        return try body()
    } catch {
        throw .store(error)
    }
}

/// Runs `body` and converts a rejection into an error response; storage errors are rethrown.
package func respondingV2(
    _ body: () throws(V2Failure) -> V2Response
) throws(StorageError) -> V2Response {
    do throws(V2Failure) {
        return try body()
    } catch {
        switch error {
        case .refused(let refusal): return V2Response(refusal)
        case .account(let refusal): return V2Response(refusal)
        case .store(let failure): throw failure
        }
    }
}

/// Reads the tree in the caller's transaction.
package struct V2Reader {
    let tables: TreeTables

    let listBytesMax: Int

    package init(_ tables: TreeTables, listBytesMax: Int = V2Limits.responseBytesMax) {
        self.listBytesMax = listBytesMax

        self.tables = tables
    }

    /// Returns the tree's index, API v2's counter of changes.
    func index() throws(StorageError) -> Int64 {
        guard try tables.exist() else { return V2Limits.firstIndex }
        if let last = try tables.lastEvent() { return last }
        return try tables.state().firstIndex
    }

    /// Returns the conversion from stored expiries to the times that clients see; `now` is in Unix nanoseconds.
    private func times(now: Int64) throws(StorageError) -> V2Times {
        guard try tables.exist() else { return V2Times(offset: 0, now: now) }
        let state = try tables.state()
        // A migration may have found no time to persist.
        guard state.time > 0 else { return V2Times(offset: state.offset, now: now) }
        // Tree time is persisted regularly while any node has a TTL, which bounds the error of a wrong wall clock.
        let persisted = state.time + state.offset
        return V2Times(
            offset: state.offset, now: min(max(now, persisted), persisted + 2 * V2Limits.timeLagMax)
        )
    }

    /// Returns the node at a path; throws `keyNotFound` or `notADirectory` as etcd does.
    package func node(at path: V2Path) throws(V2Failure) -> TreeNode {
        if let node = try wrappingStorageErrors({ () throws(StorageError) in try lookUp(at: path) })
        {
            return node
        }
        var node = TreeNode(
            parent: 0, name: [], directory: path.root.rawValue, createdIndex: 0, modifiedIndex: 0)
        let hasTables = try wrappingStorageErrors { () throws(StorageError) in try tables.exist() }
        for (count, name) in path.names.enumerated() {
            guard node.isDirectory else {
                throw try refusal(.notADirectory, path.text(ofFirst: count))
            }
            let parent = node.directory
            let child = try wrappingStorageErrors { () throws(StorageError) in
                hasTables ? try tables.node(in: parent, named: name) : nil
            }
            guard let child else {
                throw try refusal(.keyNotFound, path.text(ofFirst: count + 1))
            }
            node = child
        }
        return node
    }

    /// Looks up a node with a single query; nil if the node is missing, or the path is empty or too deep.
    private func lookUp(at path: V2Path) throws(StorageError) -> TreeNode? {
        guard 1...TreeTables.walkDepthMax ~= path.names.count, try tables.exist() else {
            return nil
        }
        return try tables.node(at: path.names, below: path.root.rawValue)
    }

    /// The single-query fast path for reading a key.
    ///
    /// - Parameter isCurrent: called during the query; returns whether the cached v3 auth state is up to date.
    /// - Returns: nil if the general path is needed, for example because the key is missing, is a directory or has a
    ///   TTL, v2 auth is on, or `isCurrent` returned false.
    package func fastPathResponse(
        at path: V2Path, _ isCurrent: () -> Bool
    ) throws(StorageError) -> V2Response? {
        guard 1...TreeTables.walkDepthMax ~= path.names.count, try tables.exist() else {
            return nil
        }
        let authFlag = Self.authFlagLocation
        var isKnown = false
        let found = try tables.lookup(
            at: path.names, below: path.root.rawValue, andIn: authFlag.parent, named: authFlag.name
        ) { isKnown = isCurrent() }
        guard let found, isKnown, !found.node.isDirectory, found.node.expires == 0,
            found.other != Self.enabledValue
        else { return nil }
        var json = V2JSON.event("get")
        json.append(found.node, path: path.text, V2Times(offset: 0, now: 0))
        return V2Response(index: found.index, body: json.endLine(), isCreated: false)
    }

    func refusal(_ code: V2Error.Code, _ cause: [UInt8]) throws(V2Failure) -> V2Failure {
        .refused(
            V2Error(
                code, cause: cause,
                at: try wrappingStorageErrors { () throws(StorageError) in try index() }))
    }

    /// Returns a response with only the current index.
    package func indexResponse() throws(V2Failure) -> V2Response {
        V2Response(
            index: try wrappingStorageErrors { () throws(StorageError) in try index() }, body: [],
            isCreated: false)
    }

    /// Returns the response to a GET of a path.
    ///
    /// - Parameter now: nanoseconds since 1970.
    package func response(
        at path: V2Path, isRecursive: Bool, now: Int64
    ) throws(V2Failure) -> V2Response {
        let times = try wrappingStorageErrors { () throws(StorageError) in try self.times(now: now)
        }
        var response = try indexResponse()
        response.body = Bytes(try event(at: path, isRecursive: isRecursive, times))
        return response
    }

    /// Returns the JSON of a "get" event: a key, or a directory with its children.
    private func event(
        at path: V2Path, isRecursive: Bool, _ times: V2Times
    ) throws(V2Failure) -> [UInt8] {
        let node = try node(at: path)
        var json = V2JSON.event("get")
        json.open(node, path: path.text, times)
        if node.isDirectory {
            try appendChildren(
                of: node.directory, path: path.text, depth: isRecursive ? .max : 1, to: &json,
                times)
        }
        json.close(node)
        return json.endLine()
    }

    /// Appends the non-hidden children in name order; appends nothing if there are none.
    private func appendChildren(
        of directory: Int64, path: [UInt8], depth: Int, to json: inout JSONWriter, _ times: V2Times
    ) throws(V2Failure) {
        guard try wrappingStorageErrors({ () throws(StorageError) in try tables.exist() }) else {
            return
        }
        var last: [UInt8] = []
        var count = 0
        while true {
            let rows = try wrappingStorageErrors { () throws(StorageError) -> [TreeNode] in
                try tables.children(of: directory, after: last, limit: V2Limits.rowsPerRead)
            }
            for node in rows where !V2Path.isHidden(node.name) {
                if count == 0 { json.beginArray("nodes") }
                count += 1
                let childPath = path + [UInt8(ascii: "/")] + node.name
                json.open(node, path: childPath, times)
                if node.isDirectory, depth > 1 {
                    try appendChildren(
                        of: node.directory, path: childPath, depth: depth - 1, to: &json, times)
                }
                json.close(node)
                guard json.bytes.count <= listBytesMax else {
                    throw .refused(
                        V2Error(
                            .raftInternal,
                            cause: "the list is too large: read its directories one by one")
                    )
                }
            }
            guard let end = rows.last?.name else { break }
            // Hidden names start with "_" and so sort together: if this read ended among them, skip the rest.
            let skip: [UInt8] = [UInt8(ascii: "_"), 0xff, 0xff, 0xff, 0xff]
            last = V2Path.isHidden(end) && end.lexicographicallyPrecedes(skip) ? skip : end
        }
        if count > 0 { json.endArray() }
    }

    /// Returns the non-hidden names in a directory, in order.
    func names(in directory: Int64) throws(StorageError) -> [String] {
        var names: [[UInt8]] = []
        var last: [UInt8] = []
        while let end = try tables.children(
            of: directory, after: last, limit: V2Limits.rowsPerRead
        ).map({ node in
            if !V2Path.isHidden(node.name) { names.append(node.name) }
            return node.name
        }).last {
            last = end
        }
        return names.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Calls `body` with each retained event from `index` on, until it returns false.
    ///
    /// - Throws: `eventsCleared` if `index` precedes the retained history.
    package func forEachEvent(
        from index: Int64, _ body: (TreeEvent) -> Bool
    ) throws(V2Failure) {
        guard try wrappingStorageErrors({ () throws(StorageError) in try tables.exist() }) else {
            return
        }
        let cleared = try wrappingStorageErrors { () throws(StorageError) in
            let first = try tables.firstEvent()
            let last = if let first { first.index - 1 } else { try tables.state().firstIndex }
            // Indexes up to `V2Limits.firstIndex` stand for etcd's internal changes, which have no events here. If only
            // those are missing, report them as cleared only when etcd would: after `eventsMax` changes.
            return last == V2Limits.firstIndex
                ? max(0, try self.index() - V2Limits.eventsMax) : last
        }
        guard index > cleared else {
            let cause = "the requested history has been cleared [\(cleared + 1)/\(index)]"
            throw try refusal(.eventsCleared, Array(cause.utf8))
        }
        try wrappingStorageErrors { () throws(StorageError) in
            try tables.forEachEvent(from: index, body)
        }
    }

    /// Returns the persisted tree time (V2Expiry.swift) with its offset, and the earliest expiry; nil if there is none.
    package func firstExpiry() throws(StorageError) -> (written: Int64, offset: Int64, end: Int64)?
    {
        guard try tables.exist() else { return nil }
        let state = try tables.state()
        // The contents of expired directories are due for removal immediately.
        if try !tables.children(of: V2Limits.expiredDirectories, limit: 1).isEmpty {
            return (state.time, state.offset, state.time)
        }
        return try tables.firstExpiring().map { (state.time, state.offset, $0.expires) }
    }

    /// Returns the total number of nodes that have expired.
    package func expiredCount() throws(StorageError) -> Int64 {
        try tables.exist() ? tables.state().expired : 0
    }
}
