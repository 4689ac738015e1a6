// PeerOutbox.swift: the send queue of one connection, filled by any thread and drained by its event loop.
// Belongs here: the queue and its limit. Never here: sockets.
// Invariant: `bytes` counts the frames that were accepted but not yet written to the channel. It exceeds the limit only
// if a single `put` to an empty queue does, or by the `excess` that a caller allows.

import Synchronization

final class PeerOutbox: Sendable {
    enum Result: Equatable {
        case refused
        case queued
        /// Queued, and the loop must be woken.
        case wake
    }

    private struct State {
        var frames: [PeerOutgoing] = []
        var bytes = 0
        var isOpen = true
        var isWakePending = false
        /// Whether frames were refused and `peerDrained` has not been called since.
        var wasFull = false
    }

    private let bytesMax: Int
    private let state = Mutex(State())

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    /// Queues all frames or none; they may exceed the limit by `excess` bytes.
    func put(_ frames: [PeerOutgoing], excess: Int = 0) -> Result {
        let count = frames.reduce(0) { $0 + PeerFrameEncoder.count($1) }
        return state.withLock { state in
            guard state.isOpen else { return .refused }
            guard state.bytes == 0 || state.bytes + count - excess <= bytesMax else {
                state.wasFull = true
                return .refused
            }
            state.bytes += count
            if state.frames.isEmpty { state.frames = frames } else { state.frames += frames }
            guard !state.isWakePending else { return .queued }
            state.isWakePending = true
            return .wake
        }
    }

    /// Removes and returns all queued frames; the loop calls this when it wakes.
    func take() -> [PeerOutgoing] {
        state.withLock { state in
            state.isWakePending = false
            var frames: [PeerOutgoing] = []
            swap(&frames, &state.frames)
            return frames
        }
    }

    /// Subtracts bytes that were written to the channel; returns true if `peerDrained` must be called.
    func release(bytes: Int) -> Bool {
        state.withLock { state in
            state.bytes -= bytes
            precondition(state.bytes >= 0, "outbox holds \(state.bytes) bytes")
            guard state.wasFull, state.bytes <= bytesMax / 2 else { return false }
            state.wasFull = false
            return true
        }
    }

    /// Drops the queued frames and refuses all later ones.
    func close() {
        state.withLock { state in
            state.isOpen = false
            state.frames = []
        }
    }

    var isWritable: Bool { state.withLock { $0.isOpen && $0.bytes < bytesMax } }
    var isOpen: Bool { state.withLock { $0.isOpen } }
}
