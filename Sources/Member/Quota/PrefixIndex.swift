// PrefixIndex.swift: finds the prefixes of a key in a sorted list.
// Belongs here: the search. Never here: rules and accounts (QuotaAccounts.swift).
// Every put is looked up, so the prefixes share one array, and the search needs no reference counting.

internal import Etcd

struct PrefixIndex {
    private struct Entry {
        let range: Range<Int>
        /// The position of the nearest earlier prefix that is a prefix of this one; -1 if there is none.
        let outer: Int
    }

    private var bytes: [UInt8] = []
    private var entries: [Entry] = []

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
    func longest(of key: UnsafeRawBufferPointer) -> Int? {
        bytes.withUnsafeBytes { bytes in
            func prefix(_ position: Int) -> UnsafeRawBufferPointer {
                UnsafeRawBufferPointer(rebasing: bytes[entries[position].range])
            }
            var (low, high) = (0, entries.count)
            while low < high {
                let middle = (low + high) / 2
                if Bytes.order(prefix(middle), key) > 0 { high = middle } else { low = middle + 1 }
            }
            // Every prefix of the key is also a prefix of the last entry that does not sort after it.
            var position = low - 1
            while position >= 0 {
                let candidate = prefix(position)
                if Bytes.order(
                    candidate, UnsafeRawBufferPointer(rebasing: key.prefix(candidate.count))) == 0
                {
                    return position
                }
                position = entries[position].outer
            }
            return nil
        }
    }

    /// The position of the next shorter, or equal, prefix of a prefix.
    func outer(of position: Int) -> Int? {
        entries[position].outer < 0 ? nil : entries[position].outer
    }
}
