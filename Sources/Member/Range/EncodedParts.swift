// EncodedParts.swift: the beginning of an answer in parts, as the first reading of its rows encoded it.
// Belongs here: the order of parts, and how much they hold. Never here: rows, places (RangeOperation.swift).

internal import DequeModule

/// What encoded parts of all answers may hold together until they are sent; confined to its thread.
package final class PartsBudget {
    private let bytesMax: Int
    fileprivate(set) var bytes = 0

    /// Room for so many bytes, and one part of each answer.
    package init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    fileprivate var isFull: Bool { bytes >= bytesMax }
}

/// Parts of one answer that are ready to be sent, before the whole is measured.
final class EncodedParts {
    /// A list of 16,000 keys of 1 kB: one answer does not take the room of all.
    private static let bytesMax = 16 << 20

    /// Nil where the rest of each answer is read twice.
    private let budget: PartsBudget?
    private var parts = Deque<[UInt8]>()
    private(set) var heldBytes = 0
    /// The bytes of all parts that ever were here.
    private(set) var byteCount = 0

    init(in budget: PartsBudget?) {
        self.budget = budget
    }

    deinit {
        budget?.bytes -= heldBytes
    }

    var isEmpty: Bool { parts.isEmpty }

    /// Whether what follows has to be measured.
    var isFull: Bool { budget?.isFull != false || byteCount >= Self.bytesMax }

    func append(_ part: [UInt8]) {
        parts.append(part)
        byteCount += part.count
        hold(part.count)
    }

    /// Gives the next part away; nil if none is left.
    func popFirst() -> [UInt8]? {
        guard let part = parts.popFirst() else { return nil }
        hold(-part.count)
        return part
    }

    private func hold(_ bytes: Int) {
        heldBytes += bytes
        budget?.bytes += bytes
    }
}
