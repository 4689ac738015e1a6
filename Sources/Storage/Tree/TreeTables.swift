// TreeTables.swift: stores the nodes and recent events of etcd's API v2 tree as rows.
// Belongs here: the tables and their SQL statements. Never here: request semantics (V2Store).
// Nodes are keyed by their parent directory's ID, so a directory's children are a contiguous range of the table. The
// tables are created on first use, so a store that never used API v2 has none.

/// A key with its value, or a directory.
public struct TreeNode: Equatable, Sendable {
    /// The ID of the parent directory.
    public var parent: Int64
    /// The last component of the node's path.
    public var name: [UInt8]
    /// A directory's own ID, which its children have as `parent`; 0 for a key.
    public var directory: Int64
    /// The key's value; empty for a directory.
    public var value: [UInt8]
    /// The index of the change that created the node.
    public var createdIndex: Int64
    /// The index of its last change.
    public var modifiedIndex: Int64
    /// The expiration time in nanoseconds on the tree's clock (`TreeState.time`); 0 for never.
    public var expires: Int64

    /// Creates a node.
    public init(
        parent: Int64, name: [UInt8], directory: Int64 = 0, value: [UInt8] = [],
        createdIndex: Int64, modifiedIndex: Int64, expires: Int64 = 0
    ) {
        self.parent = parent
        self.name = name
        self.directory = directory
        self.value = value
        self.createdIndex = createdIndex
        self.modifiedIndex = modifiedIndex
        self.expires = expires
    }

    /// Whether it has children instead of a value.
    public var isDirectory: Bool { directory != 0 }
}

/// A change to the tree, as reported to watchers.
public struct TreeEvent: Equatable, Sendable {
    /// The index of the change.
    public var index: Int64
    /// The path of the changed node.
    public var path: [UInt8]
    /// Whether the change only refreshed a TTL; watchers are not notified of refreshes.
    public var isRefresh: Bool
    /// Whether the change removed a directory with all its descendants.
    public var removesDirectory: Bool
    /// The encoded event, as sent to clients.
    public var body: [UInt8]

    /// Creates an event.
    public init(
        index: Int64, path: [UInt8], isRefresh: Bool = false, removesDirectory: Bool = false,
        body: [UInt8]
    ) {
        self.index = index
        self.path = path
        self.isRefresh = isRefresh
        self.removesDirectory = removesDirectory
        self.body = body
    }
}

/// The tree's clock and initial index.
public struct TreeState: Equatable, Sendable {
    /// The tree's index (API v2's counter of changes) before its first event.
    public var firstIndex: Int64
    /// The tree's clock in nanoseconds, as last persisted by a leader; it does not advance without a leader.
    public var time: Int64
    /// The offset that converts `time` to Unix time.
    public var offset: Int64
    /// The number of nodes that have expired.
    public var expired: Int64 = 0

    /// Creates a state.
    public init(firstIndex: Int64, time: Int64 = 0, offset: Int64 = 0) {
        self.firstIndex = firstIndex
        self.time = time
        self.offset = offset
    }
}

/// The tables `v2_node`, `v2_event` and `v2_state`; confined to the owner of the connection.
public final class TreeTables {
    private let connection: Connection
    private var isKnownToExist = false
    private let selectNode: Statement
    private let replaceNode: Statement
    private let deleteNode: Statement
    private let selectChildren: Statement
    private let selectDirectories: Statement
    private let countChildren: Statement
    private let countAll: Statement
    private let selectDirectory: Statement
    private let selectLastDirectory: Statement
    private let selectExpiring: Statement
    private let selectEvents: Statement
    private let selectFirstEvent: Statement
    private let selectLastEvent: Statement
    private let sumEvents: Statement
    private let replaceEvent: Statement
    private let deleteEvent: Statement
    private let selectState: Statement
    private let replaceState: Statement
    /// The statements for paths of 1, 2, … components: `walks` for `node(at:below:)`, and `lookups` for `lookup`.
    private let walks: [Statement]
    private let lookups: [Statement]

    /// The maximum number of path components that one statement resolves.
    public static let walkDepthMax = 8
    /// One call of `children` stops after reading this many bytes of values.
    private static let valueBytesPerRead = 1 << 20
    private static let columns = "dir, name, sub, val, cidx, midx, expires"

    /// Each statement is prepared on first use.
    init(connection: Connection) {
        self.connection = connection
        let nodes = "SELECT \(Self.columns) FROM v2_node"
        selectNode = connection.statement("\(nodes) WHERE dir = ? AND name = ?")
        replaceNode = connection.statement(
            "INSERT OR REPLACE INTO v2_node VALUES(?, ?, ?, ?, ?, ?, ?)")
        deleteNode = connection.statement("DELETE FROM v2_node WHERE dir = ? AND name = ?")
        selectChildren = connection.statement(
            "\(nodes) WHERE dir = ? AND name > ? ORDER BY name LIMIT ?")
        selectDirectories = connection.statement(
            "SELECT sub FROM v2_node WHERE dir = ? AND sub <> 0 ORDER BY name")
        countChildren = connection.statement(
            "SELECT count(*) FROM (SELECT 1 FROM v2_node WHERE dir = ? LIMIT ?)")
        countAll = connection.statement(
            """
            WITH RECURSIVE found(number) AS (\
            SELECT ? UNION ALL SELECT sub FROM found JOIN v2_node ON dir = number WHERE sub <> 0) \
            SELECT count(*) FROM found JOIN v2_node ON dir = number WHERE sub = 0
            """)
        selectDirectory = connection.statement(
            "SELECT dir, name FROM v2_node WHERE sub = ? AND sub <> 0")
        selectLastDirectory = connection.statement(
            "SELECT sub FROM v2_node WHERE sub <> 0 ORDER BY sub DESC LIMIT 1")
        selectExpiring = connection.statement(
            "\(nodes) WHERE expires <> 0 ORDER BY expires, dir, name LIMIT 1")
        selectEvents = connection.statement(
            "SELECT idx, path, flags, body FROM v2_event WHERE idx >= ? ORDER BY idx")
        selectFirstEvent = connection.statement(
            "SELECT idx, length(body) FROM v2_event ORDER BY idx LIMIT 1")
        sumEvents = connection.statement("SELECT sum(length(body)) FROM v2_event")
        selectLastEvent = connection.statement(
            "SELECT idx FROM v2_event ORDER BY idx DESC LIMIT 1")
        replaceEvent = connection.statement("INSERT OR REPLACE INTO v2_event VALUES(?, ?, ?, ?)")
        deleteEvent = connection.statement("DELETE FROM v2_event WHERE idx = ?")
        selectState = connection.statement("SELECT first, time, offset, expired FROM v2_state")
        replaceState = connection.statement("INSERT OR REPLACE INTO v2_state VALUES(1, ?, ?, ?, ?)")
        let counts = 1...Self.walkDepthMax
        walks = counts.map { connection.statement(Self.walk($0)) }
        lookups = counts.map { connection.statement(Self.lookup($0)) }
    }

    /// Whether the tables have been created.
    public func exist() throws(StorageError) -> Bool {
        if !isKnownToExist { isKnownToExist = try Schema.hasTable("v2_state", on: connection) }
        return isKnownToExist
    }

    /// Creates the tables inside the caller's transaction.
    public func create(_ state: TreeState) throws(StorageError) {
        try connection.execute(
            """
            CREATE TABLE v2_node(dir INT NOT NULL, name BLOB NOT NULL, sub INT NOT NULL, \
            val BLOB NOT NULL, cidx INT NOT NULL, midx INT NOT NULL, expires INT NOT NULL, \
            PRIMARY KEY(dir, name)) WITHOUT ROWID;
            CREATE UNIQUE INDEX v2_directory ON v2_node(sub) WHERE sub <> 0;
            CREATE INDEX v2_expiry ON v2_node(expires) WHERE expires <> 0;
            CREATE TABLE v2_event(idx INTEGER PRIMARY KEY, path BLOB NOT NULL, flags INT NOT NULL, \
            body BLOB NOT NULL);
            CREATE TABLE v2_state(id INTEGER PRIMARY KEY, first INT NOT NULL, time INT NOT NULL, \
            offset INT NOT NULL, expired INT NOT NULL);
            """)
        try set(state)
        isKnownToExist = true
    }

    // MARK: nodes

    /// The node of this name in a directory.
    public func node(in directory: Int64, named name: [UInt8]) throws(StorageError) -> TreeNode? {
        defer { selectNode.reset() }
        selectNode.bind(1, directory)
        name.withUnsafeBytes { selectNode.bind(2, copying: $0) }
        return try selectNode.step() ? Self.node(selectNode) : nil
    }

    /// The node at a path of 1 to `walkDepthMax` components; nil if there is none.
    public func node(
        at names: [[UInt8]], below root: Int64
    ) throws(StorageError) -> TreeNode? {
        let walk = walks[names.count - 1]
        defer { walk.reset() }
        Self.bind(names, below: root, to: walk)
        return try walk.step() ? Self.node(walk) : nil
    }

    /// The result of `lookup`.
    public struct Lookup {
        /// The node.
        public let node: TreeNode
        /// The index of the last event.
        public let index: Int64
        /// The value of the second node that `lookup` was asked for; empty if that node does not exist.
        public let other: [UInt8]
    }

    /// Reads the node at a path, the last event's index, and the value of a second node, named `other` in `parent`.
    ///
    /// One statement reads all three, so they are consistent without the cost of an explicit transaction.
    ///
    /// - Parameter whilePinned: called while the statement's read transaction is still open.
    /// - Returns: nil if the first node is missing or there are no events.
    public func lookup(
        at names: [[UInt8]], below root: Int64, andIn parent: Int64, named other: [UInt8],
        whilePinned: () -> Void
    ) throws(StorageError) -> Lookup? {
        let lookup = lookups[names.count - 1]
        defer { lookup.reset() }
        Self.bind(names, below: root, to: lookup)
        lookup.bind(Int32(names.count + 2), parent)
        other.withUnsafeBytes { lookup.bind(Int32(names.count + 3), copying: $0) }
        guard try lookup.step(), !lookup.isNull(7) else { return nil }
        whilePinned()
        return Lookup(
            node: Self.node(lookup), index: lookup.integer(7), other: Array(lookup.bytes(8)))
    }

    private static func lookup(_ count: Int) -> String {
        walk(
            count,
            more: """
                , (SELECT idx FROM v2_event ORDER BY idx DESC LIMIT 1), \
                (SELECT val FROM v2_node WHERE dir = ?\(count + 2) AND name = ?\(count + 3))
                """)
    }

    /// The SQL that selects the node at a path of `count` components, followed by the result columns in `more`.
    private static func walk(_ count: Int, more: String = "") -> String {
        let columns = columns.split(separator: ", ").map { "n\(count).\($0)" }
        var sql = "SELECT \(columns.joined(separator: ", "))\(more) FROM v2_node n1"
        // CROSS JOIN fixes the join order; `sub <> 0` descends only through directories.
        for depth in 1..<count {
            sql += " CROSS JOIN v2_node n\(depth + 1) ON n\(depth).sub <> 0"
            sql += " AND n\(depth + 1).dir = n\(depth).sub AND n\(depth + 1).name = ?\(depth + 2)"
        }
        return sql + " WHERE n1.dir = ?1 AND n1.name = ?2"
    }

    private static func bind(_ names: [[UInt8]], below root: Int64, to statement: Statement) {
        statement.bind(1, root)
        for (depth, name) in names.enumerated() {
            name.withUnsafeBytes { statement.bind(Int32(depth + 2), copying: $0) }
        }
    }

    /// Inserts a node, replacing any node with the same parent and name.
    public func set(_ node: TreeNode) throws(StorageError) {
        replaceNode.bind(1, node.parent)
        node.name.withUnsafeBytes { replaceNode.bind(2, copying: $0) }
        replaceNode.bind(3, node.directory)
        node.value.withUnsafeBytes { replaceNode.bind(4, copying: $0) }
        replaceNode.bind(5, node.createdIndex)
        replaceNode.bind(6, node.modifiedIndex)
        replaceNode.bind(7, node.expires)
        try replaceNode.run()
    }

    /// Removes a node; the caller must remove its children.
    public func remove(_ node: TreeNode) throws(StorageError) {
        deleteNode.bind(1, node.parent)
        node.name.withUnsafeBytes { deleteNode.bind(2, copying: $0) }
        try deleteNode.run()
    }

    /// Returns up to `limit` children of a directory that sort after `name`; fewer if their values are large.
    ///
    /// Only an empty result means that there are no more children.
    public func children(
        of directory: Int64, after name: [UInt8] = [], limit: Int
    ) throws(StorageError) -> [TreeNode] {
        defer { selectChildren.reset() }
        selectChildren.bind(1, directory)
        name.withUnsafeBytes { selectChildren.bind(2, copying: $0) }
        selectChildren.bind(3, Int64(limit))
        var nodes: [TreeNode] = []
        var valueBytes = 0
        while valueBytes < Self.valueBytesPerRead, try selectChildren.step() {
            let node = Self.node(selectChildren)
            valueBytes += node.value.count
            nodes.append(node)
        }
        return nodes
    }

    /// The IDs of a directory's direct subdirectories.
    public func directories(in directory: Int64) throws(StorageError) -> [Int64] {
        defer { selectDirectories.reset() }
        selectDirectories.bind(1, directory)
        var numbers: [Int64] = []
        while try selectDirectories.step() { numbers.append(selectDirectories.integer(0)) }
        return numbers
    }

    /// How many children a directory has, counted up to a limit.
    public func count(in directory: Int64, upTo limit: Int) throws(StorageError) -> Int {
        defer { countChildren.reset() }
        countChildren.bind(1, directory)
        countChildren.bind(2, Int64(limit))
        return try countChildren.step() ? Int(countChildren.integer(0)) : 0
    }

    /// Counts the keys in a directory recursively, reading every descendant.
    public func countKeys(below directory: Int64) throws(StorageError) -> Int {
        defer { countAll.reset() }
        countAll.bind(1, directory)
        return try countAll.step() ? Int(countAll.integer(0)) : 0
    }

    /// The parent and name of the directory with this ID; nil for a root.
    public func location(
        ofDirectory number: Int64
    ) throws(StorageError) -> (parent: Int64, name: [UInt8])? {
        defer { selectDirectory.reset() }
        selectDirectory.bind(1, number)
        guard try selectDirectory.step() else { return nil }
        return (selectDirectory.integer(0), Array(selectDirectory.bytes(1)))
    }

    /// The highest directory ID; 0 if there are no directories.
    public func lastDirectory() throws(StorageError) -> Int64 {
        defer { selectLastDirectory.reset() }
        return try selectLastDirectory.step() ? selectLastDirectory.integer(0) : 0
    }

    /// The node with the earliest expiration time; nil if no node has a TTL.
    public func firstExpiring() throws(StorageError) -> TreeNode? {
        defer { selectExpiring.reset() }
        return try selectExpiring.step() ? Self.node(selectExpiring) : nil
    }

    private static func node(_ row: Statement) -> TreeNode {
        TreeNode(
            parent: row.integer(0), name: Array(row.bytes(1)), directory: row.integer(2),
            value: Array(row.bytes(3)), createdIndex: row.integer(4),
            modifiedIndex: row.integer(5), expires: row.integer(6))
    }

    // MARK: events

    /// Adds an event.
    public func add(_ event: TreeEvent) throws(StorageError) {
        replaceEvent.bind(1, event.index)
        event.path.withUnsafeBytes { replaceEvent.bind(2, copying: $0) }
        replaceEvent.bind(3, (event.isRefresh ? 1 : 0) + (event.removesDirectory ? 2 : 0))
        event.body.withUnsafeBytes { replaceEvent.bind(4, copying: $0) }
        try replaceEvent.run()
    }

    /// Removes the event of an index.
    public func removeEvent(_ index: Int64) throws(StorageError) {
        deleteEvent.bind(1, index)
        try deleteEvent.run()
    }

    /// The index and body size of the oldest retained event; nil if there are no events.
    public func firstEvent() throws(StorageError) -> (index: Int64, byteCount: Int)? {
        defer { selectFirstEvent.reset() }
        guard try selectFirstEvent.step() else { return nil }
        return (selectFirstEvent.integer(0), Int(selectFirstEvent.integer(1)))
    }

    /// The total size of all event bodies.
    public func eventBytes() throws(StorageError) -> Int {
        defer { sumEvents.reset() }
        return try sumEvents.step() ? Int(sumEvents.integer(0)) : 0
    }

    /// Calls `body` with each event from an index on, until it returns false.
    public func forEachEvent(
        from index: Int64, _ body: (TreeEvent) -> Bool
    ) throws(StorageError) {
        defer { selectEvents.reset() }
        selectEvents.bind(1, index)
        while try selectEvents.step() {
            let flags = selectEvents.integer(2)
            let event = TreeEvent(
                index: selectEvents.integer(0), path: Array(selectEvents.bytes(1)),
                isRefresh: flags & 1 != 0, removesDirectory: flags & 2 != 0,
                body: Array(selectEvents.bytes(3)))
            guard body(event) else { return }
        }
    }

    /// The index of the newest event; nil if there are no events.
    public func lastEvent() throws(StorageError) -> Int64? {
        defer { selectLastEvent.reset() }
        return try selectLastEvent.step() ? selectLastEvent.integer(0) : nil
    }

    // MARK: state

    /// The state; the tables must exist.
    public func state() throws(StorageError) -> TreeState {
        defer { selectState.reset() }
        guard try selectState.step() else {
            throw .corrupt(file: "db", offset: 0, reason: "table v2_state has no row")
        }
        var state = TreeState(
            firstIndex: selectState.integer(0), time: selectState.integer(1),
            offset: selectState.integer(2))
        state.expired = selectState.integer(3)
        return state
    }

    /// Stores the state.
    public func set(_ state: TreeState) throws(StorageError) {
        replaceState.bind(1, state.firstIndex)
        replaceState.bind(2, state.time)
        replaceState.bind(3, state.offset)
        replaceState.bind(4, state.expired)
        try replaceState.run()
    }
}
