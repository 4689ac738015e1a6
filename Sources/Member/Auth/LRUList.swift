// LRUList.swift: what is known by digest, in the order in which it was used.
// Belongs here: the order. Never here: what is kept, for how long (LoginClock.swift, PasswordCache.swift).
// A doubly linked list: using something again takes a moment and no memory, however often it is done.

/// Values by digest; the one that was set longest ago is the first.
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

    /// What was set longest ago; nil if there is nothing.
    var first: (digest: [UInt8], value: Value)? {
        guard let firstDigest, let entry = entries[firstDigest] else { return nil }
        return (firstDigest, entry.value)
    }

    subscript(digest: [UInt8]) -> Value? { entries[digest]?.value }

    /// Sets a value and makes it the last.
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

    /// Forgets a value and returns it; nil if there is none.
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

    /// Up to `limit` digests from the first on, as long as their values are like that.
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
