// KeyReader+Limit.swift: finds out quickly whether a range has more keys than a limit.
// Belongs here: the bounded count. Never here: exact counts (`KeyReader.countLive`).

extension KeyReader {
    /// The number of rows of the key index (table `cur`) that one step counts before it calls `pause`: about 15 ms.
    private static let rowsPerLimitStep: Int64 = 100_000

    /// Whether more than `limit` keys exist in a range; it is meant for ranges that are known to be large.
    ///
    /// - Parameter pause: called between the steps of the count.
    package func hasMoreKeys(
        than limit: Int, from start: UnsafeRawBufferPointer, to end: RangeEnd, pause: () -> Void
    ) throws(StorageError) -> Bool {
        // Each step uses one statement to find the key at which it ends, and another to count the live keys before that
        // key. This is more than twice as fast as a single statement that does both.
        let skip = connection.statement(
            "SELECT key FROM cur WHERE key >= ? ORDER BY key LIMIT 1 OFFSET \(Self.rowsPerLimitStep)"
        )
        let countBefore = connection.statement(
            "SELECT count(*) FROM cur WHERE key >= ? AND key < ? AND ver > \(Schema.versionBias)")
        var next = Array(start)
        var count = 0
        while count <= limit {
            next.withUnsafeBytes { skip.bind(1, copying: $0) }
            let stepEnd = try skip.step() ? Array(skip.bytes(0)) : nil
            finish(skip)
            guard let stepEnd, end.isAfter(stepEnd) else {
                let rest = next.withUnsafeBytes { next in
                    Result { () throws(StorageError) in
                        try countLive(from: next, to: end, limit: .max)
                    }
                }
                return try count + rest.get().count > limit
            }
            next.withUnsafeBytes { countBefore.bind(1, copying: $0) }
            stepEnd.withUnsafeBytes { countBefore.bind(2, copying: $0) }
            count += try countBefore.step() ? Int(countBefore.integer(0)) : 0
            finish(countBefore)
            next = stepEnd
            pause()
        }
        return true
    }
}

extension RangeEnd {
    /// Whether `key`, which must be after the start of the range, is before this end.
    fileprivate func isAfter(_ key: [UInt8]) -> Bool {
        switch self {
        case .single: false
        case .unbounded: true
        case .before(let end): key.lexicographicallyPrecedes(end)
        }
    }
}
