// BufferLending.swift: what a channel is given of a large buffer that is used again and again.
// Belongs here: when to copy instead. Never here: who owns the buffer (LoopContext.swift, TLSBuffers.swift).
// A socket that takes everything at once gives the buffer back with the write, and nothing is copied. One that
// does not would keep a whole buffer for each small write, and the channel's marks count bytes, not buffers.

import NIOCore

/// Whether the channel of one connection keeps what it is given.
struct BufferLending {
    /// Whether the channel kept a buffer, and has not been seen empty since.
    private var isRetained = false

    /// What to write of the buffer: itself, or a copy where a channel that still holds bytes would keep it for few.
    ///
    /// So a channel keeps about twice the bytes that it counts, and one buffer more: the first that is not taken.
    mutating func content(
        of buffer: ByteBuffer, for context: ChannelHandlerContext
    ) -> ByteBuffer {
        // Asking the channel costs more than a look at a flag, so most writes don't.
        if isRetained { isRetained = context.channel.unwrittenBytes > 0 }
        guard isRetained, buffer.readableBytes < buffer.capacity / 2 else { return buffer }
        return ByteBufferAllocator().buffer(buffer: buffer)
    }

    /// Looks, after the write, whether the channel kept the buffer.
    mutating func wrote(_ buffer: inout ByteBuffer) {
        let isReturned = buffer.modifyIfUniquelyOwned { _ in true } ?? false
        if !isReturned { isRetained = true }
    }
}
