// MessageReader.swift: splits the bytes of a gRPC stream into messages.
// Belongs here: the 5-byte prefix and the message body. Never here: the status for a malformed message (HTTP2/).
// Source: gRPC over HTTP/2, "Length-Prefixed-Message". Invariant: beyond a small initial reservation, memory grows only
// with bytes that have arrived.

package struct MessageReader {
    package enum Outcome: Equatable {
        case needsMore
        case message([UInt8])
        /// A complete message that is still compressed.
        case compressed([UInt8])
        case tooLarge(Int)
        /// A message has the compressed flag, but the client declared no encoding.
        case unexpectedCompression
        case badFlag(UInt8)
    }

    private var prefix: UInt64 = 0
    private var prefixCount = 0
    private var length = 0
    private var partial: [UInt8] = []

    package init() {}

    /// Bytes held for a message that is not complete.
    var partialBytes: Int { partial.count }

    /// Whether the stream may end here.
    var isBetweenMessages: Bool { prefixCount == 0 }

    /// Consumes `bytes` from the front until a message is complete or the input is exhausted.
    package mutating func next(
        _ bytes: inout UnsafeRawBufferPointer, bytesMax: Int, allowsCompressed: Bool = false
    ) -> Outcome {
        while prefixCount < 5 {
            guard let byte = bytes.first else { return .needsMore }
            bytes = UnsafeRawBufferPointer(rebasing: bytes.dropFirst())
            prefix = prefix << 8 | UInt64(byte)
            prefixCount += 1
            guard prefixCount == 5 else { continue }
            let flag = UInt8(truncatingIfNeeded: prefix >> 32)
            length = Int(prefix & 0xFFFF_FFFF)
            guard flag <= 1 else { return .badFlag(flag) }
            guard flag == 0 || allowsCompressed else { return .unexpectedCompression }
            guard length <= bytesMax else { return .tooLarge(length) }
        }
        let taken = min(length - partial.count, bytes.count)
        let chunk = UnsafeRawBufferPointer(rebasing: bytes.prefix(taken))
        bytes = UnsafeRawBufferPointer(rebasing: bytes.dropFirst(taken))
        if partial.isEmpty && taken == length { return complete([UInt8](chunk)) }
        if partial.count + taken > partial.capacity {
            // Double the capacity, but not beyond the message's length, because the message keeps this allocation.
            partial.reserveCapacity(
                min(length, max(2 * (partial.count + taken), Limits.messageReserveBytesMax)))
        }
        partial.append(contentsOf: chunk)
        guard partial.count == length else { return .needsMore }
        return complete(partial)
    }

    private mutating func complete(_ message: [UInt8]) -> Outcome {
        let isCompressed = prefix >> 32 == 1
        prefix = 0
        prefixCount = 0
        length = 0
        partial = []
        return isCompressed ? .compressed(message) : .message(message)
    }
}
