// SpareCapacity.swift: returns the memory that a burst of requests has left in a reused queue.
// Belongs here: how much a collection may keep. Never here: the limits on its contents (MemoryBudget.swift).
// Why: a request is charged to the clients' share only until it completes, so spare capacity is outside every share.

/// The capacity that a queue keeps, so that ordinary load allocates nothing; it holds about a thousand requests.
private let spareBytesMax = 256 << 10

extension Array {
    var allocatedBytes: Int { capacity * MemoryLayout<Element>.stride }

    /// Removes all elements, and keeps the capacity only if that is small.
    package mutating func removeAllForReuse() {
        removeAll(keepingCapacity: allocatedBytes <= spareBytesMax)
    }

    /// Moves the elements to a smaller allocation if they use little of a large one.
    mutating func releaseSpareCapacity() {
        if count < capacity / 4, allocatedBytes > spareBytesMax { self = map { $0 } }
    }
}

extension Dictionary {
    var allocatedBytes: Int { capacity * MemoryLayout<Element>.stride }

    /// Moves the elements to a smaller allocation if they use little of a large one.
    mutating func releaseSpareCapacity() {
        guard count < capacity / 4, allocatedBytes > spareBytesMax else { return }
        self = Dictionary(uniqueKeysWithValues: lazy.map { ($0.key, $0.value) })
    }
}
