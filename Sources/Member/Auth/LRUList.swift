// LRUList.swift: a map keyed by digest, in least-recently-used order.
// Belongs here: the order. Never here: contents and expiry (LoginClock.swift, PasswordCache.swift).
// It is a doubly linked list, so moving an entry to the end takes constant time and no additional memory.

/// Values by digest, ordered from least to most recently set.
struct LRUList<Value> {
    private struct Entry {
        let value: Value
        var before: [UInt8]?
        var after: [UInt8]?
    }

    // Looked up by digest, never iterated.
    private var entries: [[UInt8]: Entry] = [:]
    private var firstDigest: [UInt8]?
    private var lastDigest: [UInt8]?

    var count: Int { entries.count }

    var first: (digest: [UInt8], value: Value)? {
        guard let firstDigest, let entry = entries[firstDigest] else { return nil }
        return (firstDigest, entry.value)
    }

    subscript(digest: [UInt8]) -> Value? { entries[digest]?.value }

    /// Sets a value and moves it to the end of the list.
    mutating func set(_ value: Value, for digest: [UInt8]) {
        remove(digest)
        entries[digest] = Entry(value: value, before: lastDigest, after: nil)
        if let lastDigest {
            entries[lastDigest]?.after = digest
        } else {
            firstDigest = digest
        }
        lastDigest = digest
    }

    @discardableResult
    mutating func remove(_ digest: [UInt8]) -> Value? {
        guard let entry = entries.removeValue(forKey: digest) else { return nil }
        if let before = entry.before {
            entries[before]?.after = entry.after
        } else {
            firstDigest = entry.after
        }
        if let after = entry.after {
            entries[after]?.before = entry.before
        } else {
            lastDigest = entry.before
        }
        return entry.value
    }

    /// Returns up to `limit` digests from the front, stopping at the first value that fails `isWanted`.
    func prefix(_ limit: Int = .max, while isWanted: (Value) -> Bool = { _ in true }) -> [[UInt8]] {
        var digests: [[UInt8]] = []
        var next = firstDigest
        while digests.count < limit, let digest = next, let entry = entries[digest],
            isWanted(entry.value)
        {
            digests.append(digest)
            next = entry.after
        }
        return digests
    }
}
