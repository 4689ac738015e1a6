// BufferLending.swift: decides whether a large reusable buffer is written to a channel directly or as a copy.
// Belongs here: when to copy. Never here: who owns the buffer (LoopContext.swift, TLSBuffers.swift).
// If the socket accepts a whole write, the channel releases the buffer at once and no copy is needed. Otherwise it
// would retain a large buffer for each small write, and its water marks count only the readable bytes.

import NIOCore

/// Tracks whether a connection's channel retains the buffers written to it.
struct BufferLending {
    /// Whether the channel retained a buffer and has not been seen empty since.
    private var isRetained = false

    /// Returns the buffer itself, or a compact copy if the channel has a backlog and the buffer is under half full.
    ///
    /// A channel therefore retains at most about twice its pending bytes, plus the buffer that began the backlog.
    mutating func content(
        of buffer: ByteBuffer, for context: ChannelHandlerContext
    ) -> ByteBuffer {
        // Querying the channel costs more than testing a flag, so most writes skip the query.
        if isRetained { isRetained = context.channel.unwrittenBytes > 0 }
        guard isRetained, buffer.readableBytes < buffer.capacity / 2 else { return buffer }
        return ByteBufferAllocator().buffer(buffer: buffer)
    }

    /// Records, after a write, whether the channel retained the buffer.
    mutating func wrote(_ buffer: inout ByteBuffer) {
        let isReturned = buffer.modifyIfUniquelyOwned { _ in true } ?? false
        if !isReturned { isRetained = true }
    }
}
