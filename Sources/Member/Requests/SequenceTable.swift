// SequenceTable.swift: values under ascending sequence numbers, which are removed in any order.
// Belongs here: numbering, lookup and storage. Never here: what the values mean (ForwardTable.swift).

internal import BinarySearch

/// A table that iterates in the order of insertion, and whose memory follows the number of its values.
///
/// An array indexed by sequence would not do: while one value stays, it would grow with every later one.
struct SequenceTable<Value> {
    /// Sorted by sequence; nil marks a removed value.
    private var slots: [(sequence: UInt64, value: Value?)] = []
    /// The sequence of the next value.
    private(set) var next: UInt64
    private(set) var count = 0

    init(first: UInt64) { next = first }

    var values: some Sequence<Value> { slots.lazy.compactMap(\.value) }

    var allocatedBytes: Int { slots.allocatedBytes }

    mutating func append(_ value: Value) {
        slots.append((next, value))
        next += 1
        count += 1
    }

    mutating func remove(_ sequence: UInt64) -> Value? {
        guard let position = position(of: sequence), let value = slots[position].value.take() else {
            return nil
        }
        count -= 1
        compact()
        return value
    }

    /// Removes and returns the values that satisfy `isWanted`.
    mutating func removeAll(where isWanted: (Value) -> Bool) -> [Value] {
        var removed: [Value] = []
        for position in slots.indices {
            guard let value = slots[position].value, isWanted(value) else { continue }
            removed.append(value)
            slots[position].value = nil
        }
        count -= removed.count
        compact()
        return removed
    }

    /// Changes the value with this sequence, or every value if it is nil.
    mutating func update(_ sequence: UInt64?, _ change: (inout Value) -> Void) {
        var positions = slots.indices
        if let sequence { positions = position(of: sequence).map { $0..<$0 + 1 } ?? 0..<0 }
        for position in positions {
            guard var value = slots[position].value.take() else { continue }
            change(&value)
            slots[position].value = value
        }
    }

    private func position(of sequence: UInt64) -> Int? {
        let position = slots.indices.partitionPoint { slots[$0].sequence < sequence }
        return position < slots.count && slots[position].sequence == sequence ? position : nil
    }

    /// Drops the empty slots once they are the majority, which takes constant time per removal.
    private mutating func compact() {
        guard slots.count > 2 * count else { return }
        slots.removeAll { $0.value == nil }
        slots.releaseSpareCapacity()
    }
}
