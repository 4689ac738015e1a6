// EncodedParts.swift: the leading parts of a large response, encoded during the first pass over its rows.
// Belongs here: the queue of parts and its memory limit. Never here: reading rows (RangeOperation.swift).

internal import DequeModule

/// The memory limit for the encoded, unsent parts of all responses; confined to one thread.
package final class PartsBudget {
    private let bytesMax: Int
    fileprivate(set) var bytes = 0

    /// Creates a budget of `bytesMax`, which each response may exceed by one part.
    package init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    fileprivate var isFull: Bool { bytes >= bytesMax }
}

/// The leading parts of one response, which wait here until the response's total size is known.
///
/// gRPC sends a message's length first. Rows that do not fit here are read twice: to measure, then to encode them.
final class EncodedParts {
    /// The limit per response (about 16,000 keys of 1 kB), so that one response cannot use the whole budget.
    private static let bytesMax = 16 << 20

    /// The limit shared with other responses; if nil, only the first part is kept here.
    private let budget: PartsBudget?
    private var parts = Deque<[UInt8]>()
    private(set) var heldBytes = 0
    /// The total size of all appended parts, including those already removed.
    private(set) var byteCount = 0

    init(in budget: PartsBudget?) {
        self.budget = budget
    }

    deinit {
        budget?.bytes -= heldBytes
    }

    var isEmpty: Bool { parts.isEmpty }

    /// Whether no more parts may be added, so that the remaining rows must be measured now and encoded later.
    var isFull: Bool { budget?.isFull != false || byteCount >= Self.bytesMax }

    func append(_ part: [UInt8]) {
        parts.append(part)
        byteCount += part.count
        hold(part.count)
    }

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
