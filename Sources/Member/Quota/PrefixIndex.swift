// PrefixIndex.swift: finds the prefixes of a key in a sorted list.
// Belongs here: the search. Never here: rules and accounts (QuotaAccounts.swift).
// Every put is looked up, so the prefixes share one array, and the search needs no reference counting.

internal import BinarySearch
internal import Etcd
internal import Glibc

struct PrefixIndex {
    private struct Entry {
        let range: Range<Int>
        /// The position of the nearest earlier prefix that is a prefix of this one; -1 if there is none.
        let outer: Int
    }

    private var bytes: [UInt8] = []
    private var entries: [Entry] = []
    /// How many entries did not sort after the last key.
    private var lastCount = 0

    /// - Parameter prefixes: in ascending order; they may repeat.
    init(_ prefixes: [Bytes] = []) {
        for prefix in prefixes {
            let outer = prefix.withUnsafeBytes { longest(of: $0) }
            entries.append(
                Entry(range: bytes.count..<bytes.count + prefix.count, outer: outer ?? -1))
            bytes += prefix.array
        }
    }

    /// The position of the key's longest prefix.
    mutating func longest(of key: UnsafeRawBufferPointer) -> Int? {
        let (found, count) = bytes.withUnsafeBytes { [entries, lastCount] bytes -> (Int?, Int) in
            /// Zero if the entry is a prefix of the key, and positive if it sorts after the key.
            func order(_ position: Int) -> Int32 {
                let range = entries[position].range
                guard let start = bytes.baseAddress, let keyStart = key.baseAddress else {
                    return 1
                }
                let order = memcmp(start + range.lowerBound, keyStart, min(range.count, key.count))
                return order == 0 && range.count > key.count ? 1 : order
            }
            let end = entries.count
            // A put is looked up twice in a row, to admit it and to count it.
            if lastCount > 0, order(lastCount - 1) == 0, lastCount == end || order(lastCount) > 0 {
                return (lastCount - 1, lastCount)
            }
            let count = entries.indices.partitionPoint { order($0) <= 0 }
            // Every prefix of the key is also a prefix of the last entry that does not sort after it.
            var position = count - 1
            while position >= 0, order(position) != 0 { position = entries[position].outer }
            return (position < 0 ? nil : position, count)
        }
        lastCount = count
        return found
    }

    /// The position of the next shorter, or equal, prefix of a prefix.
    func outer(of position: Int) -> Int? {
        entries[position].outer < 0 ? nil : entries[position].outer
    }
}
