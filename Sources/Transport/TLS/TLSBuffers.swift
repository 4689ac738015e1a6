// TLSBuffers.swift: reusable buffers shared by TLS connections.
// Belongs here: the plaintext buffer and a spare buffer for records. Never here: TLS itself (TLSHandler.swift).
// Owner: one event loop. Its client connections share one instance, and each peer connection has its own.

import NIOCore

// Not Sendable: it stays on its event loop.
final class TLSBuffers {
    /// Decrypted bytes that are being passed to the next handler.
    var plaintext = ByteBuffer()
    /// A released buffer, kept for the next outgoing TLS records.
    private var spare: ByteBuffer?

    /// Returns an empty buffer for TLS records; connections borrow one so that idle connections hold none.
    func take() -> ByteBuffer {
        guard var buffer = spare else {
            return ByteBufferAllocator().buffer(capacity: Limits.outputBufferBytes)
        }
        spare = nil
        buffer.clear(minimumCapacity: Limits.outputBufferBytes)
        return buffer
    }

    func release(_ buffer: consuming ByteBuffer) {
        spare = buffer
    }
}
