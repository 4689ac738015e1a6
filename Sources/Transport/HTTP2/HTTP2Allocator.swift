// HTTP2Allocator.swift: the allocator of nghttp2's sessions, which keeps their frame buffers out of resident memory.
// Belongs here: that allocator. Never here: the sessions (HTTP2Session.swift).
// Each session allocates 16 KiB for outgoing frames, but uses a few hundred bytes, because DATA bypasses that buffer.
// Where malloc reuses memory, as after a TLS handshake, all of it would be resident.

import CNGHTTP2
import Glibc

enum HTTP2Allocator {
    private static let frameBufferBytes = 16 << 10

    static var functions: nghttp2_mem {
        nghttp2_mem(
            mem_user_data: nil,
            malloc: { size, _ in malloc(size) },
            free: { pointer, _ in free(pointer) },
            calloc: { count, size, _ in calloc(count, size) },
            realloc: { pointer, size, _ in HTTP2Allocator.reallocate(pointer, size) })
    }

    /// nghttp2 creates a buffer by reallocating nil; its whole pages are released until they are written.
    private static func reallocate(
        _ old: UnsafeMutableRawPointer?, _ size: Int
    ) -> UnsafeMutableRawPointer? {
        guard let new = realloc(old, size) else { return nil }
        guard old == nil, size >= frameBufferBytes else { return new }
        let page = Int(getpagesize())
        let address = Int(bitPattern: new)
        let start = (address + page - 1) / page * page
        let end = (address + size) / page * page
        if start < end { madvise(new + (start - address), end - start, MADV_DONTNEED) }
        return new
    }
}
