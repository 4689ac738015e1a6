// TreeTables.swift: the tree of etcd's API v2, as rows: nodes, and the last events.
// Belongs here: the tables and one statement each. Never here: what a request may do (Member/V2).
// A node lies under the number of its directory, so that the children of one are a range of the table. The tables are
// made on first use: a store that was never asked over API v2 has none of them.

/// A key with its value, or a directory.
public struct TreeNode: Equatable, Sendable {
    /// The number of the directory that it lies in.
    public var parent: Int64
    /// Its name there, one part of its path.
    public var name: [UInt8]
    /// The number under which its children lie; 0 for a key.
    public var directory: Int64
    /// What clients stored; empty for a directory.
    public var value: [UInt8]
    /// The index of the change that made it.
    public var createdIndex: Int64
    /// The index of its last change.
    public var modifiedIndex: Int64
    /// When it ends, in nanoseconds of the tree's own time; 0 for never.
    public var expires: Int64

    /// A node.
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

/// A change, as watches tell it.
public struct TreeEvent: Equatable, Sendable {
    /// The index of the change.
    public var index: Int64
    /// The path of what was changed.
    public var path: [UInt8]
    /// Whether it only prolonged the life of a key: that is told to nobody.
    public var isRefresh: Bool
    /// Whether a directory went, and with it all that lay in it.
    public var removesDirectory: Bool
    /// The event as clients read it.
    public var body: [UInt8]

    /// A change.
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

/// What the tree knows of time, and where its count began.
public struct TreeState: Equatable, Sendable {
    /// The index of a tree without events.
    public var firstIndex: Int64
    /// The tree's own time, in nanoseconds, when a leader last wrote it down; it stands still while nobody leads.
    public var time: Int64
    /// What is added to it to get the time since 1970.
    public var offset: Int64
    /// How many nodes have ended because their time was over.
    public var expired: Int64 = 0

    /// A state.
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
    /// Those that follow a path, by the number of its names less one.
    private let walks: [Statement]
    private let lookups: [Statement]

    /// The most names of a path that one statement follows.
    public static let walkDepthMax = 8
    /// Bytes of values after which one read of children ends.
    private static let valueBytesPerRead = 1 << 20
    private static let columns = "dir, name, sub, val, cidx, midx, expires"

    /// The statements on a connection; each is prepared when it is first used.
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

    /// Whether anybody has made the tables.
    public func exist() throws(StorageError) -> Bool {
        if !isKnownToExist { isKnownToExist = try Schema.hasTable("v2_state", on: connection) }
        return isKnownToExist
    }

    /// Makes the tables, inside the caller's transaction.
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

    /// The node at a path of one to `walkDepthMax` names; nil if there is none.
    public func node(
        at names: [[UInt8]], below root: Int64
    ) throws(StorageError) -> TreeNode? {
        let walk = walks[names.count - 1]
        defer { walk.reset() }
        Self.bind(names, below: root, to: walk)
        return try walk.step() ? Self.node(walk) : nil
    }

    /// What one statement tells of a node.
    public struct Lookup {
        /// The node.
        public let node: TreeNode
        /// The index of the last event.
        public let index: Int64
        /// The value of another node; empty if there is none.
        public let other: [UInt8]
    }

    /// The node at such a path, the index of the last event, and the value of one more node; nil if there is no such
    /// node, or no event.
    ///
    /// One statement is a transaction by itself: this is what the commonest request costs.
    ///
    /// - Parameter whilePinned: called while the statement still sees that state.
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

    /// - Parameter more: what is selected besides the node at the end.
    private static func walk(_ count: Int, more: String = "") -> String {
        let columns = columns.split(separator: ", ").map { "n\(count).\($0)" }
        var sql = "SELECT \(columns.joined(separator: ", "))\(more) FROM v2_node n1"
        // In this order, and only through directories: 0 is the number of none.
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

    /// Stores a node in the place of the one of its name.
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

    /// Removes a node; its children are the caller's to remove.
    public func remove(_ node: TreeNode) throws(StorageError) {
        deleteNode.bind(1, node.parent)
        node.name.withUnsafeBytes { deleteNode.bind(2, copying: $0) }
        try deleteNode.run()
    }

    /// Children of a directory by name, after this one; at most so many, and fewer if their values are large.
    ///
    /// There are no more only if there are none.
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

    /// The numbers of the directories in a directory.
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

    /// How many keys lie in a directory and in those below it: reads all of them.
    public func countKeys(below directory: Int64) throws(StorageError) -> Int {
        defer { countAll.reset() }
        countAll.bind(1, directory)
        return try countAll.step() ? Int(countAll.integer(0)) : 0
    }

    /// Where the directory of a number lies; nil for a root.
    public func location(
        ofDirectory number: Int64
    ) throws(StorageError) -> (parent: Int64, name: [UInt8])? {
        defer { selectDirectory.reset() }
        selectDirectory.bind(1, number)
        guard try selectDirectory.step() else { return nil }
        return (selectDirectory.integer(0), Array(selectDirectory.bytes(1)))
    }

    /// The greatest number of a directory; 0 if there is none.
    public func lastDirectory() throws(StorageError) -> Int64 {
        defer { selectLastDirectory.reset() }
        return try selectLastDirectory.step() ? selectLastDirectory.integer(0) : 0
    }

    /// The node that ends first of those that end.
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

    /// The first event that is left, and how long its body is; nil if there are none.
    public func firstEvent() throws(StorageError) -> (index: Int64, byteCount: Int)? {
        defer { selectFirstEvent.reset() }
        guard try selectFirstEvent.step() else { return nil }
        return (selectFirstEvent.integer(0), Int(selectFirstEvent.integer(1)))
    }

    /// How long the bodies of all events are together.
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

    /// The last index of which there is an event; nil if there are none.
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
