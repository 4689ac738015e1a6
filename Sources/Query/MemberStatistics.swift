// MemberStatistics.swift: SQL tables of space usage by key prefix and of traffic by client.
// Belongs here: their columns. Never here: collecting metrics (Server/Metrics), views of the store (Views.swift).

internal import Storage

/// A member's traffic statistics for about the last minute.
package struct MemberStatistics: Sendable {
    /// A client, identified by its address and user.
    package struct Client: Hashable, Sendable {
        /// The IP address without the port.
        package let address: String
        /// The user name from the login or the client certificate.
        package let user: String

        package init(address: String, user: String) {
            self.address = address
            self.user = user
        }
    }

    /// The number of requests, bytes received, bytes sent, and total request latency in microseconds.
    package typealias Counts = SIMD4<Int64>

    package var clients: [Client: Counts] = [:]
    /// The revision at the start of the measured interval.
    package var revision: Int64 = 0
    package var seconds = 1.0

    package init() {}
}

extension MemberStatistics {
    static let tables = [
        (
            name: "prefixes",
            summary: "space usage by key prefix (the first two path segments)",
            columns: ["prefix", "keys", "bytes", "writes_per_second"]
        ),
        (
            name: "clients",
            summary:
                "clients of this member: requests and bytes per second, and request latency",
            columns: ["address", "user", "requests", "received", "sent", "milliseconds"]
        ),
    ]

    /// The maximum number of distinct prefixes, which takes about 10 MB of memory.
    private static let prefixesMax = 100_000
    /// Longer prefixes are grouped under "(others)".
    private static let prefixBytesMax = 256
    private static let others = Array("(others)".utf8)
    /// Keys whose sizes are read in one pass over the values: 16 MiB of memory.
    private static let batchKeysMax = 1 << 20

    /// Adds the statistics tables to a connection that already has the views.
    ///
    /// - Parameter sql: the query. `prefixes` needs a scan of all keys, so it is filled only if the query mentions it;
    ///   the grouping is done in Swift, because SQL would sort all keys in memory.
    func add(to connection: Connection, for sql: String) throws(StorageError) {
        for table in Self.tables {
            try connection.execute(
                "CREATE TEMP TABLE \(table.name)(\(table.columns.joined(separator: ", ")))")
        }
        let insert = connection.statement(
            """
            INSERT INTO clients VALUES(?1, ?2, round(?3 / \(seconds), 1), round(?4 / \(seconds)), \
            round(?5 / \(seconds)), round(?6 / 1000.0 / ?3, 2))
            """)
        for (client, counts) in clients {
            insert.bind(1, client.address)
            insert.bind(2, client.user)
            for index in counts.indices { insert.bind(Int32(index + 3), counts[index]) }
            try insert.run()
        }
        if sql.lowercased().contains("prefixes") { try addPrefixes(to: connection) }
    }

    private func addPrefixes(to connection: Connection) throws(StorageError) {
        // Per prefix: keys, bytes, and recent writes.
        var sums: [SIMD4<Int64>] = []
        var indexes: [[UInt8]: Int] = [:]
        func index(of key: UnsafeRawBufferPointer) -> Int {
            let length = Functions.prefixLength(of: key, parts: 2)
            var prefix = length > Self.prefixBytesMax ? Self.others : Array(key[..<length])
            if indexes.count >= Self.prefixesMax, indexes[prefix] == nil { prefix = Self.others }
            if let known = indexes[prefix] { return known }
            indexes[prefix] = sums.count
            sums.append(.zero)
            return sums.count - 1
        }
        // Values are stored by revision. Reading their sizes in that order lets read-ahead batch the pages.
        var batch: [(revision: Int64, index: Int)] = []
        let size = connection.statement(
            "SELECT \(StoredValueSQL.size("val")) FROM log WHERE rev = ?1")
        func addSizes() throws(StorageError) {
            batch.sort { $0.revision < $1.revision }
            for (revision, index) in batch {
                size.bind(1, revision)
                if try size.step() { sums[index][1] += size.integer(0) }
                size.reset()
            }
            batch.removeAll(keepingCapacity: true)
        }
        let keys = connection.statement("SELECT key_bytes, rowid FROM keys")
        while try keys.step() {
            let key = keys.bytes(0)
            let index = index(of: key)
            sums[index] &+= SIMD4(1, Int64(key.count), 0, 0)
            batch.append((keys.integer(1), index))
            if batch.count == Self.batchKeysMax { try addSizes() }
        }
        try addSizes()
        let writes = connection.statement(
            "SELECT key_bytes FROM history WHERE mod_revision > \(revision)")
        while try writes.step() {
            let index = index(of: writes.bytes(0))
            sums[index][2] += 1
        }
        let insert = connection.statement(
            "INSERT INTO prefixes VALUES(CAST(?1 AS TEXT), ?2, ?3, round(?4 / \(seconds), 1))")
        for (prefix, index) in indexes {
            prefix.withUnsafeBytes { insert.bind(1, copying: $0) }
            for column in 0..<3 { insert.bind(Int32(column + 2), sums[index][column]) }
            try insert.run()
        }
    }
}
