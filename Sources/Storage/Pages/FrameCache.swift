// FrameCache.swift: the buffers that hold pages of the file, and which of them goes next.
// Belongs here: the clock. Never here: which page a buffer is for (PageBuffers.swift), when it is used again.

internal import Synchronization

/// The frames of the cache, in no order.
struct FrameCache {
    /// How many there may be.
    var framesMax: Int
    private var frames: [Frame] = []
    /// Where the clock stands.
    private var hand = 0

    init(bytesMax: Int) {
        framesMax = bytesMax / PageLimits.pageBytes
    }

    var count: Int { frames.count }
    var isFull: Bool { frames.count >= framesMax }

    mutating func add(_ frame: Frame) {
        frame.header.pointee.ringPosition = Int32(frames.count)
        frames.append(frame)
    }

    mutating func remove(_ frame: Frame) {
        let position = Int(frame.header.pointee.ringPosition)
        let last = frames.removeLast()
        if last != frame {
            frames[position] = last
            last.header.pointee.ringPosition = Int32(position)
        }
        frame.header.pointee.ringPosition = -1
    }

    /// Moves the clock's hand to a frame that nobody used since it last passed; there has to be one at all.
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
