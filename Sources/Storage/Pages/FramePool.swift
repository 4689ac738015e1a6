// FramePool.swift: allocates page buffers, reuses them, and returns idle ones to the system.
// Belongs here: allocation. Never here: what a buffer is used for (PageBuffers.swift).
// Buffers are reused last in, first out: the first touch of fresh memory costs microseconds a page.

internal import Glibc
internal import Synchronization

/// All page buffers of a store; its owner's gate guards it.
struct FramePool: ~Copyable {
    private var slabs: [UnsafeMutableRawPointer] = []
    /// Ready for use, the most recently used last.
    private var free: [UnsafeMutableRawPointer] = []
    /// Never used, or returned to the system: their headers are undefined.
    private var untouched: [UnsafeMutableRawPointer] = []
    /// How many at the bottom of `free` have not been used since `takeIdle` was called last.
    private var idleCount = 0

    /// Bytes of the buffers that are in use or ready for it.
    var allocatedBytes: Int {
        (slabs.count * PageLimits.slabFrames - untouched.count) * Frame.strideBytes
    }

    deinit {
        for slab in slabs { slab.deallocate() }
    }

    /// A buffer with undefined bytes.
    mutating func take(page: UInt32, index: UInt64) -> Frame {
        let frame = free.popLast().map(Frame.init) ?? makeFrame()
        idleCount = min(idleCount, free.count)
        frame.header.pointee.older.store(nil, ordering: .relaxed)
        frame.header.pointee.index.store(index, ordering: .relaxed)
        frame.header.pointee.referenced.store(1, ordering: .relaxed)
        frame.header.pointee.page = page
        frame.header.pointee.ringPosition = -1
        frame.header.pointee.isInBase = false
        return frame
    }

    /// Takes back a buffer that no thread can reach.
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

    /// Hands out the buffers that nobody has needed since the last call, for `release`.
    mutating func takeIdle() -> [UnsafeMutableRawPointer] {
        defer {
            free.removeFirst(idleCount)
            idleCount = free.count
        }
        return Array(free[..<idleCount])
    }

    /// Returns the memory of such buffers to the system, without the gate; they go to `add(released:)` afterwards.
    ///
    /// A buffer does not begin on a page of memory, so only runs of neighbors free anything.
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
            // If it fails, the memory merely stays.
            if count > 0 {
                madvise(UnsafeMutableRawPointer(bitPattern: start), count, MADV_DONTNEED)
            }
        }
    }

    mutating func add(released buffers: [UnsafeMutableRawPointer]) { untouched += buffers }
}

extension PageStore {
    /// Returns the memory of page buffers that were not needed since the last call to the system; any thread.
    public func releaseIdleMemory() {
        var idle = withLock { $0.buffers.takeIdle() }
        guard !idle.isEmpty else { return }
        FramePool.release(&idle)
        withLock { $0.buffers.add(released: idle) }
    }
}
