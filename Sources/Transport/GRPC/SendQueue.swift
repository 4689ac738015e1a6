// SendQueue.swift: a call's outgoing bytes, kept as chunks that are not copied until they are framed.
// Belongs here: message prefixes and ordering. Never here: flow control and frames (HTTP2/).
// Invariant: `byteCount` is the sum of all prefixes and bytes not written yet.

import DequeModule
import NIOCore

struct SendQueue {
    private struct Chunk {
        var bytes: [UInt8]
        /// The 5-byte gRPC prefix (compressed flag and length) as an integer; nil if the chunk starts no message.
        var prefix: Int?
    }

    private(set) var byteCount = 0
    private var current: Chunk?
    private var offset = 0
    private var waiting = Deque<Chunk>()
    /// Whether `waiting` has grown so large that its storage should be freed once it is empty.
    private var isOversized = false

    /// The written bytes that are still in memory, because their chunk is freed only as a whole.
    var retainedBytes: Int { offset }

    /// Queues bytes; `prefix` is the length of the message that begins with them.
    mutating func append(_ bytes: consuming [UInt8], prefix: Int?, isCompressed: Bool = false) {
        byteCount += bytes.count + (prefix == nil ? 0 : 5)
        let chunk = Chunk(bytes: bytes, prefix: prefix.map { isCompressed ? 1 << 32 | $0 : $0 })
        if current == nil {
            current = chunk
        } else {
            waiting.append(chunk)
            if waiting.count > 64 { isOversized = true }
        }
    }

    /// Moves exactly `count` bytes from the front of the queue to the end of `buffer`.
    mutating func write(_ count: Int, into buffer: inout ByteBuffer) {
        precondition(count <= byteCount, "\(count) bytes wanted of \(byteCount)")
        byteCount -= count
        var left = count
        while left > 0 {
            guard let chunk = current else { preconditionFailure("\(left) bytes are missing") }
            let prefixCount = chunk.prefix == nil ? 0 : 5
            if offset < prefixCount, let prefix = chunk.prefix {
                left -= writePrefix(prefix, atMost: left, into: &buffer)
            }
            let from = offset - prefixCount
            if left > 0 || from == chunk.bytes.count {
                let taken = min(left, chunk.bytes.count - from)
                chunk.bytes.withUnsafeBytes { all in
                    _ = buffer.writeBytes(
                        UnsafeRawBufferPointer(rebasing: all[from..<from + taken]))
                }
                left -= taken
                offset += taken
            }
            if offset == prefixCount + chunk.bytes.count { advance() }
        }
    }

    mutating func removeAll() {
        byteCount = 0
        current = nil
        offset = 0
        waiting = []
        isOversized = false
    }

    private mutating func writePrefix(
        _ prefix: Int, atMost limit: Int, into buffer: inout ByteBuffer
    ) -> Int {
        if offset == 0 && limit >= 5 {
            buffer.writeInteger(UInt8(truncatingIfNeeded: prefix >> 32))
            buffer.writeInteger(UInt32(truncatingIfNeeded: prefix))
            offset = 5
            return 5
        }
        var written = 0
        while offset < 5 && written < limit {
            let shift = 8 * (4 - offset)
            buffer.writeInteger(UInt8(truncatingIfNeeded: prefix >> shift))
            offset += 1
            written += 1
        }
        return written
    }

    private mutating func advance() {
        offset = 0
        current = waiting.popFirst()
        guard isOversized, waiting.isEmpty else { return }
        waiting = []
        isOversized = false
    }
}
