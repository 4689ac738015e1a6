// FramePool.swift: allocates page buffers, reuses them, and returns idle ones to the system.
// Belongs here: allocation. Never here: what a buffer is used for (PageBuffers.swift).
// Buffers are reused last in, first out, because the first access to fresh memory takes microseconds per page.

internal import Glibc
internal import Synchronization

/// The allocator for all page buffers of a store; guarded by the store's lock.
struct FramePool: ~Copyable {
    private var slabs: [UnsafeMutableRawPointer] = []
    /// Buffers ready for reuse, the most recently used last.
    private var free: [UnsafeMutableRawPointer] = []
    /// Buffers that were never used or whose memory was returned to the system; their headers are undefined.
    private var untouched: [UnsafeMutableRawPointer] = []
    /// The number of buffers at the start of `free` that have not been used since the last `takeIdle`.
    private var idleCount = 0

    /// The total size of the buffers that are in use or in `free`.
    var allocatedBytes: Int {
        (slabs.count * PageLimits.slabFrames - untouched.count) * Frame.strideBytes
    }

    deinit {
        for slab in slabs { slab.deallocate() }
    }

    /// Returns a buffer with undefined contents.
    mutating func take(page: UInt32, index: UInt64) -> Frame {
        let frame = free.popLast().map(Frame.init) ?? makeFrame()
        idleCount = min(idleCount, free.count)
        frame.header.pointee.older.store(nil, ordering: .relaxed)
        frame.header.pointee.index.store(index, ordering: .relaxed)
        frame.header.pointee.referenced.store(1, ordering: .relaxed)
        frame.header.pointee.page = page
        frame.header.pointee.cachePosition = -1
        frame.header.pointee.isInFile = false
        return frame
    }

    /// Returns a buffer to the pool; no thread may still be able to reach it.
    mutating func recycle(_ frame: Frame) { free.append(frame.raw) }

    private mutating func makeFrame() -> Frame {
        if untouched.isEmpty {
            precondition(MemoryLayout<FrameHeader>.size <= Frame.headerBytes)
            let slab = UnsafeMutableRawPointer.allocate(
                byteCount: PageLimits.slabFrames * Frame.strideBytes, alignment: 64)
            slabs.append(slab)
            untouched += (0..<PageLimits.slabFrames).reversed().map {
                slab + $0 * Frame.strideBytes
            }
        }
        let frame = Frame(untouched.removeLast())
        frame.header.initialize(to: FrameHeader())
        (frame.bytes + PageLimits.pageBytes).initializeMemory(
            as: UInt8.self, repeating: 0, count: 64)
        return frame
    }

    /// Removes and returns the buffers that were not used since the last call, to be passed to `release`.
    mutating func takeIdle() -> [UnsafeMutableRawPointer] {
        defer {
            free.removeFirst(idleCount)
            idleCount = free.count
        }
        return Array(free[..<idleCount])
    }

    /// Returns the memory of idle buffers to the system; call without the lock, then pass them to `add(released:)`.
    ///
    /// The OS frees only whole pages, and buffers are not aligned to them, so adjacent buffers are released together.
    static func release(_ buffers: inout [UnsafeMutableRawPointer]) {
        buffers.sort(by: >)
        let mask = Int(getpagesize()) - 1
        var rest = buffers[...]
        while let first = rest.popLast() {
            var end = first + Frame.strideBytes
            while rest.last == end {
                rest.removeLast()
                end += Frame.strideBytes
            }
            let start = (Int(bitPattern: first) + mask) & ~mask
            let count = Int(bitPattern: end) & ~mask - start
            // A failure is harmless: the memory stays resident.
            if count > 0 {
                madvise(UnsafeMutableRawPointer(bitPattern: start), count, MADV_DONTNEED)
            }
        }
    }

    mutating func add(released buffers: [UnsafeMutableRawPointer]) { untouched += buffers }
}

extension PageStore {
    /// Frees the memory of page buffers that have been unused since the last call; any thread.
    public func releaseIdleMemory() {
        var idle = withLock { $0.buffers.takeIdle() }
        guard !idle.isEmpty else { return }
        FramePool.release(&idle)
        withLock { $0.buffers.add(released: idle) }
    }
}
