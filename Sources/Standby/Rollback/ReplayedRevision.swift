// ReplayedRevision.swift: the request that makes etcd repeat one revision of this cluster.
// Belongs here: fitting any number of changes into etcd's limits. Never here: sending it (RollbackSession.swift).
// Source: etcd's v3rpc/key.go, checkTxnRequest: a nested transaction may have the operations that its parents leave.
// Only comparisons may guard it. A read of a future revision fails a transaction too, but up to etcd 3.6 only on the
// member that was asked, while the others apply its writes (removeNeedlessRangeReqs).

internal import Etcd
internal import Member
internal import Storage

struct ReplayedRevision {
    /// etcd's default for `--max-txn-ops`, and a size of which three levels fit into that.
    static let operationsMax = 128
    private static let groupSize = 42

    /// The number of changes.
    private(set) var count = 0
    /// The leases to which it attaches keys.
    private(set) var leases: Set<Int64> = []
    /// The last revision that has created one of the keys that it deletes.
    private(set) var undoneRevision: Int64 = 0
    /// True right after the revision, and false at every earlier one from `undoneRevision` on.
    private(set) var effect = Compare.empty
    private var operations: [RequestOp] = []
    /// False after the revision, so that a second copy has no effect, unless it creates a key that is deleted by then.
    private var condition = Compare.empty
    /// The one lease that all changes delete keys of; 0 if there is none.
    private var commonLease: Int64 = 0
    /// The last deleted key, and where the keys after it that the revision leaves alone begin, if that is known.
    private var run: (last: Bytes, end: KeyBounds.End?)?

    init(revision: Int64, keys: KeyReader) throws(StorageError) {
        let cursor = try ChangeCursor(reader: keys, from: PackedRevision(main: revision))
        defer { cursor.close() }
        while try cursor.next(), cursor.revision.main == revision {
            let key = Bytes(Array(cursor.key))
            let record = cursor.record
            let previous = cursor.previous
            count += 1
            if count == 1 {
                condition.key = key
                condition.target = .mod
                condition.operand = .modRevision(record.version == 1 ? 0 : previous.main)
                effect = condition
                effect.operand = .modRevision(record.isLive ? revision : 0)
            }
            guard !record.isLive else {
                let value = Bytes(Array(try cursor.value()))
                operations.append(
                    .put(
                        .with {
                            $0.key = key
                            $0.value = value
                            $0.lease = record.lease
                        }))
                if record.lease != 0 { leases.insert(record.lease) }
                run = nil
                commonLease = 0
                continue
            }
            let deleted = try keys.withRecord(at: previous) { _, record, _ in record }
            let lease = deleted?.lease ?? 0
            commonLease = count == 1 || lease == commonLease ? lease : 0
            undoneRevision = max(undoneRevision, deleted?.createRevision ?? revision)
            try delete(key, at: revision, keys)
        }
    }

    /// A lease whose revocation may take the place of a large transaction, if the lease has no other keys.
    var revokedLease: Int64? {
        commonLease != 0 && operations.count > Self.operationsMax ? commonLease : nil
    }

    /// - Parameter predecessor: the `effect` of the preceding revision; nil if etcd has confirmed that.
    func transaction(after predecessor: Compare?) -> TxnRequest {
        var level = operations
        while level.count
            > (operations.count > Self.operationsMax ? Self.groupSize : Self.operationsMax)
        {
            level = stride(from: 0, to: level.count, by: Self.groupSize).map { [level] start in
                .txn(.with { $0.success = Array(level[start...].prefix(Self.groupSize)) })
            }
        }
        var conditions = [condition] + [predecessor].compactMap { $0 }
        #if SIMULATION
            if StandbyBug.replayUnguarded.isPlanted { conditions.removeFirst() }
            if StandbyBug.replayUnordered.isPlanted { conditions = [condition] }
        #endif
        return .with {
            $0.compare = conditions
            $0.success = level
        }
    }

    /// Extends the last deletion to a range, if no key between the two survives.
    private mutating func delete(_ key: Bytes, at revision: Int64, _ keys: KeyReader)
        throws(StorageError)
    {
        if let (last, known) = run, last < key, case .deleteRange(var request)? = operations.last {
            let end =
                if let known { known } else { try Self.firstKey(after: last, at: revision, keys) }
            let isAdjacent = if case .before(let survivor) = end { key < survivor } else { true }
            if isAdjacent {
                request.rangeEnd = Bytes(key.array + [0])
                operations[operations.count - 1] = .deleteRange(request)
                run = (key, end)
                return
            }
        }
        operations.append(.deleteRange(.with { $0.key = key }))
        run = (key, nil)
    }

    private static func firstKey(after key: Bytes, at revision: Int64, _ keys: KeyReader)
        throws(StorageError)
        -> KeyBounds.End
    {
        let cursor = try RangeCursor.make(
            reader: keys, bounds: KeyBounds(start: key, end: .unbounded), at: revision,
            values: .none)
        defer { cursor.close() }
        return try cursor.next() ? .before(Bytes(Array(cursor.key))) : .unbounded
    }
}
