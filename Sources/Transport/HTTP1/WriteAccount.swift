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
    /// The bytes that the socket had taken at the last call of `isReading`; nil at the start of a backlog.
    private var takenBytes: Int?

    init(loop: LoopContext, channel: any Channel, peer: PeerInfo) {
        self.loop = loop
        self.channel = channel
        self.peer = peer
    }

    /// Records bytes passed to the channel.
    func add(_ count: Int) {
        if bufferedBytes == 0 { loop.register(self) }
        bufferedBytes += count
        progress.movedBytes += count
        if bufferedBytes > ClientMemory.tinyBytesMax { loop.watchClients() }
        if bufferedBytes >= Limits.callWaterMarks.high { isAboveHighWater = true }
    }

    /// Records a completed or failed write; returns true if the backlog fell from the high- to the low-water mark.
    func remove(_ count: Int) -> Bool {
        bufferedBytes -= count
        if bufferedBytes == 0 {
            if incomingBytes <= ClientMemory.smallBytesMax { loop.unregister(self) }
            takenBytes = nil
        }
        guard isAboveHighWater, bufferedBytes < Limits.callWaterMarks.low else { return false }
        isAboveHighWater = false
        return true
    }

    /// Whether the client has made progress with its backlog since the last call, if there was one.
    func isReading() -> Bool {
        let taken = progress.movedBytes - channel.unwrittenBytes
        defer { takenBytes = taken }
        return takenBytes.map { taken - $0 >= Limits.progressBytesMin } ?? true
    }

    var heldBytes: Int { bufferedBytes + incomingBytes }

    /// Closes the whole connection, because HTTP/1.1 cannot cancel a response that has started.
    func cancelIfSlow(at now: Int64) -> Bool {
        let isSlow = progress.isSlow(
            holding: heldBytes, unwritten: channel.unwrittenBytes,
            isNetworkBusy: channel.isNetworkBusy, at: now)
        if isSlow { disconnect() }
        return isSlow
    }

    func disconnect() { channel.close(promise: nil) }
}
