// KeyRanges.swift: a set of keys, as ranges that neither overlap nor touch.
// Belongs here: merging and lookups. Never here: permissions (AuthState.swift), validation (KVValidation.swift).
// Source: Rules.md A7: adjacent ranges count as one. Invariant: ranges are sorted and separated by gaps, so the set
// covers a range if and only if a single stored range does.

internal import BinarySearch

/// A set of keys made of half-open ranges.
package struct KeyRanges: Equatable {
    fileprivate struct Range: Equatable {
        package let start: Bytes
        /// The exclusive upper bound; nil if unbounded.
        package var end: Bytes?
    }

    private var ranges: [Range] = []

    /// Creates the union of the permissions' key ranges.
    package init(_ permissions: [(key: [UInt8], rangeEnd: [UInt8])]) {
        self.init(permissions.map { KeyBounds(key: Bytes($0.key), rangeEnd: Bytes($0.rangeEnd)) })
    }

    package init(_ bounds: [KeyBounds]) {
        merge(bounds.map(Range.init))
    }

    private mutating func merge(_ all: [Range]) {
        ranges = []
        ranges.reserveCapacity(all.count)
        for range in all.sorted(by: { $0.start < $1.start }) {
            // Old etcd releases accepted permissions with an empty key; in etcd they grant nothing.
            guard !range.start.isEmpty else { continue }
            // Skip an empty or inverted range, which must not be merged with its neighbors.
            if let end = range.end, !(range.start < end) { continue }
            guard let last = ranges.last, last.reaches(range.start) else {
                ranges.append(range)
                continue
            }
            ranges[ranges.count - 1].end = Range.maxEnd(last.end, range.end)
        }
    }

    package var isEmpty: Bool { ranges.isEmpty }

    package var count: Int { ranges.count }

    package mutating func formUnion(_ other: KeyRanges) {
        merge(ranges + other.ranges)
    }

    /// Whether every key of a request's range is in the set.
    ///
    /// An empty range is covered only if its start key is, so an unauthorized caller learns nothing from it.
    package func covers(_ bounds: KeyBounds) -> Bool {
        guard let range = last(notAfter: bounds.start), range.contains(bounds.start) else {
            return false
        }
        switch bounds.end {
        case .single: return true
        case .unbounded: return range.end == nil
        case .before(let end):
            #if SIMULATION
                if ServerBug.rangeEndIgnored.isPlanted { return true }
            #endif
            return range.end.map { !($0 < end) } ?? true
        }
    }

    private func last(notAfter key: Bytes) -> Range? {
        let count = ranges.indices.partitionPoint { !(key < ranges[$0].start) }
        return count == 0 ? nil : ranges[count - 1]
    }
}

extension KeyRanges.Range {
    fileprivate init(_ bounds: KeyBounds) {
        start = bounds.start
        switch bounds.end {
        case .single: end = Bytes(bounds.start.array + [0])
        case .unbounded: end = nil
        case .before(let bytes): end = bytes
        }
    }

    fileprivate func contains(_ key: Bytes) -> Bool {
        !(key < start) && end.map { key < $0 } ?? true
    }

    /// Whether a range beginning at `start`, which is not before this range's start, overlaps or touches this range.
    fileprivate func reaches(_ start: Bytes) -> Bool {
        end.map { !($0 < start) } ?? true
    }

    fileprivate static func maxEnd(_ left: Bytes?, _ right: Bytes?) -> Bytes? {
        guard let left, let right else { return nil }
        return left < right ? right : left
    }
}
