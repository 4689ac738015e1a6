// PeerOutbox.swift: the frames that wait for one connection, put in by any thread and taken out by
// its event loop. Belongs here: the queue and its bound. Never here: sockets.
// Invariant: `bytes` counts the frames that were accepted and are not in the socket's queue yet; it
// exceeds the bound only by one call's frames, when those alone are more than the bound, and by what a caller with a
// bound of its own asks for.

import Synchronization

final class PeerOutbox: Sendable {
    /// What became of frames that were put in.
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
        /// Frames were refused and the handler has not been told of room since.
        var wasFull = false
    }

    private let bytesMax: Int
    private let state = Mutex(State())

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    /// Takes all frames or none.
    ///
    /// - Parameter excess: how far beyond the bound these may go.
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

    /// Everything put in since the last call; the loop calls it when it wakes.
    func take() -> [PeerOutgoing] {
        state.withLock { state in
            state.isWakePending = false
            var frames: [PeerOutgoing] = []
            swap(&frames, &state.frames)
            return frames
        }
    }

    /// Frees the room of frames given to the socket; true when the handler must hear of it.
    func release(bytes: Int) -> Bool {
        state.withLock { state in
            state.bytes -= bytes
            precondition(state.bytes >= 0, "outbox holds \(state.bytes) bytes")
            guard state.wasFull, state.bytes <= bytesMax / 2 else { return false }
            state.wasFull = false
            return true
        }
    }

    /// Drops what waits and refuses all that comes.
    func close() {
        state.withLock { state in
            state.isOpen = false
            state.frames = []
        }
    }

    var isWritable: Bool { state.withLock { $0.isOpen && $0.bytes < bytesMax } }
    var isOpen: Bool { state.withLock { $0.isOpen } }
}
