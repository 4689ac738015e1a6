// WriteAccount.swift: counts the response bytes that a channel has not written yet.
// Belongs here: counting, the high- and low-water marks. Never here: what is written.

internal import Calls
import NIOCore

/// Tracks the unsent responses of an HTTP/1.1 or WebSocket connection; confined to its event loop.
final class WriteAccount: ResponseHolder {
    let peer: PeerInfo
    let loop: LoopContext
    private let channel: any Channel
    private(set) var bufferedBytes = 0 {
        didSet { loop.bufferedBytes += bufferedBytes - oldValue }
    }
    /// Bytes of a request that is still arriving.
    var incomingBytes = 0 {
        didSet {
            progress.movedBytes += max(0, incomingBytes - oldValue)
            if incomingBytes > ClientMemory.smallBytesMax {
                loop.register(self)
                loop.watchClients()
            } else if oldValue > ClientMemory.smallBytesMax, bufferedBytes == 0 {
                loop.unregister(self)
            }
        }
    }
    private var progress = ClientProgress()
    private var isAboveHighWater = false
    private var readRate = ClientReadRate()

    init(loop: LoopContext, channel: any Channel, peer: PeerInfo) {
        self.loop = loop
        self.channel = channel
        self.peer = peer
    }

    /// Records bytes passed to the channel.
    func add(_ count: Int) {
        if bufferedBytes == 0 { loop.register(self) }
        bufferedBytes += count
        readRate.noteWritten(count)
        progress.movedBytes += count
        if bufferedBytes > ClientMemory.smallBytesMax { loop.watchClients() }
        if bufferedBytes >= Limits.callWaterMarks.high { isAboveHighWater = true }
        if loop.bufferedBytes > loop.limits.outputBytesMax { loop.scheduleTurn() }
    }

    /// Records a completed or failed write; returns true if the backlog fell from the high- to the low-water mark.
    func remove(_ count: Int) -> Bool {
        bufferedBytes -= count
        if bufferedBytes == 0 {
            if incomingBytes <= ClientMemory.smallBytesMax { loop.unregister(self) }
            readRate.noteDrained()
        }
        guard isAboveHighWater, bufferedBytes < Limits.callWaterMarks.low else { return false }
        isAboveHighWater = false
        return true
    }

    func isSlow(at now: Int64) -> Bool {
        guard bufferedBytes > 0 else { return false }
        readRate.sample(held: channel.unwrittenBytes, at: now)
        return readRate.isSlow(at: now)
    }

    var heldBytes: Int { bufferedBytes + incomingBytes }

    func cancelIfSlow(at now: Int64) -> Bool {
        guard progress.isSlow(holding: heldBytes, unwritten: channel.unwrittenBytes, at: now) else {
            return false
        }
        channel.close(promise: nil)
        return true
    }

    /// Closes the connection, because HTTP/1.1 cannot cancel a response that has started.
    func dropResponses(until bytes: Int) { channel.close(promise: nil) }
}
