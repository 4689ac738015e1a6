// ReceiptTable.swift: the receipts of recent log entries, in memory.
// Belongs here: bounded storage and lookup of receipts. Never here: their content (Receipt.swift).
// Source: Replication.md, "Exactly-once forwarding". Losing receipts is safe: it makes an outcome unknown, never wrong.

internal import DequeModule
internal import Etcd
internal import Raft

/// The receipts of recent entries, which say which forwarded requests an entry holds and what their responses were.
///
/// An entry ID determines its receipts, so it does not matter who sent them or whether the entry commits.
struct ReceiptTable {
    private var listByEntry: [EntryID: [UInt8]] = [:]
    private var oldestFirst = Deque<(entry: EntryID, expires: Tick)>()
    private(set) var byteCount = 0

    /// The table's memory overhead per entry.
    private static let overheadBytes = 128

    /// Stores receipts until `expires`, evicting the oldest when the table exceeds `bytesMax`.
    mutating func add(_ receipts: EntryReceipts, until expires: Tick, bytesMax: Int) {
        guard listByEntry.updateValue(receipts.list, forKey: receipts.entry) == nil else { return }
        oldestFirst.append((receipts.entry, expires))
        byteCount += receipts.list.count + Self.overheadBytes
        while byteCount > bytesMax { removeOldest() }
    }

    mutating func removeExpired(now: Tick) {
        while let oldest = oldestFirst.first, oldest.expires <= now { removeOldest() }
    }

    private mutating func removeOldest() {
        let list = listByEntry.removeValue(forKey: oldestFirst.removeFirst().entry)
        byteCount -= (list?.count ?? 0) + Self.overheadBytes
    }

    /// The receipts of an entry; nil if this member never had them, or has them no longer.
    subscript(entry: EntryID) -> EntryReceipts? {
        listByEntry[entry].map { EntryReceipts(entry: entry, list: $0) }
    }

    /// The receipts to send with entries, as far as they fit into the same frame.
    func receipts(of entries: [Entry]) -> [EntryReceipts] {
        var bytesLeft = entries.reduce(ReplicaLimits.appendBytesWithReceiptsMax) {
            $0 - $1.byteCount
        }
        return entries.compactMap { entry in
            guard let found = self[entry.id], found.list.count <= bytesLeft else { return nil }
            bytesLeft -= found.list.count
            return found
        }
    }
}
