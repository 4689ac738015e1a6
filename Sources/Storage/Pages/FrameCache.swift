// FrameCache.swift: the buffers that cache pages of the database file, and their eviction order.
// Belongs here: the clock algorithm. Never here: mapping pages to buffers, reusing buffers (PageBuffers.swift).

internal import Synchronization

/// The unordered set of cached frames.
struct FrameCache {
    var framesMax: Int
    private var frames: [Frame] = []
    /// The clock hand: the position in `frames` of the next eviction candidate.
    private var hand = 0

    init(bytesMax: Int) {
        framesMax = bytesMax / PageLimits.pageBytes
    }

    var count: Int { frames.count }
    var isFull: Bool { frames.count >= framesMax }

    mutating func add(_ frame: Frame) {
        frame.header.pointee.cachePosition = Int32(frames.count)
        frames.append(frame)
    }

    mutating func remove(_ frame: Frame) {
        let position = Int(frame.header.pointee.cachePosition)
        let last = frames.removeLast()
        if last != frame {
            frames[position] = last
            last.header.pointee.cachePosition = Int32(position)
        }
        frame.header.pointee.cachePosition = -1
    }

    /// Advances the clock hand to a frame that was not used since the last sweep; the cache must not be empty.
    mutating func nextVictim() -> Frame {
        var steps = 2 * frames.count
        while true {
            if hand >= frames.count { hand = 0 }
            let frame = frames[hand]
            steps -= 1
            guard frame.header.pointee.referenced.load(ordering: .relaxed) != 0, steps > 0 else {
                return frame
            }
            frame.header.pointee.referenced.store(0, ordering: .relaxed)
            hand += 1
        }
    }
}
