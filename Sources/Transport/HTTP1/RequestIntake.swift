// RequestIntake.swift: how much of what an HTTP/1.1 client sends is parsed at a time.
// Belongs here: what waits behind an answer, as the bytes that came; when it has its turn. Never here: parsing
// (NIOHTTP1), requests (HTTP1Handler.swift).
// The parser takes whatever it is given, and a parsed request takes up to forty times the memory of its bytes. So it
// is given one request at a time, and the next only once the answer to that is written.

internal import Calls
import NIOCore

/// What a client has sent of requests that are still to be parsed; confined to its event loop.
final class RequestIntake: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let loop: LoopContext
    private let peer: PeerInfo
    /// Whoever answers the requests; nil once the connection speaks another protocol, or is gone.
    var reader: HTTP1Handler?
    private var context: ChannelHandlerContext?
    private var waiting = ByteBuffer()
    /// What of it waits since an earlier turn, as the loop counts it.
    private var heldBytes = 0 {
        didSet { loop.pipelinedBytes += heldBytes - oldValue }
    }
    /// Parts that the parser may have before the other connections have their turn.
    private var partsLeft = 0
    private var isFeeding = false
    private var isScheduled = false
    /// The client sends no more, which the parser learns behind the rest.
    private var isHalfClosed = false

    init(loop: LoopContext, peer: PeerInfo) {
        self.loop = loop
        self.peer = peer
    }

    /// Whether the parser has all that came.
    var isEmpty: Bool { waiting.readableBytes == 0 }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { drop() }

    func channelInactive(context: ChannelHandlerContext) {
        drop()
        context.fireChannelInactive()
    }

    private func drop() {
        context = nil
        reader = nil
        waiting = ByteBuffer()
        heldBytes = 0
    }

    /// Passes on what waits: it is of the protocol that comes after this one.
    func removeHandler(
        context: ChannelHandlerContext, removalToken: ChannelHandlerContext.RemovalToken
    ) {
        let rest = waiting
        drop()
        if rest.readableBytes > 0 { context.fireChannelRead(wrapInboundOut(rest)) }
        context.leavePipeline(removalToken: removalToken)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        guard isEmpty else { return hold(bytes) }
        waiting = bytes
        partsLeft = Limits.requestPartsPerTurn
        feedParser()
        let rest = waiting
        waiting = ByteBuffer()
        if rest.readableBytes > 0 { hold(rest) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event as? ChannelEvent == .inputClosed else {
            return context.fireUserInboundEventTriggered(event)
        }
        isHalfClosed = true
        reader?.clientHalfClosed()
        if isEmpty { context.fireUserInboundEventTriggered(event) }
    }

    /// Keeps what is not to be parsed yet, in a buffer of its own: the channel's may be much larger.
    private func hold(_ bytes: ByteBuffer) {
        guard let context else { return }
        let count = heldBytes + bytes.readableBytes
        guard count <= Limits.unparsedBytesMax,
            count <= Limits.pipelinedBytesMin || loop.admitsPipelined(bytes: bytes.readableBytes)
        else {
            let reason = "HTTP/1.1: \(count) bytes are queued behind an unanswered request"
            loop.reportFailure(.protocolError(peer: peer.address, reason: reason))
            return context.close(promise: nil)
        }
        waiting.discardReadBytes()
        waiting.writeImmutableBuffer(bytes)
        heldBytes = count
    }

    /// Gives the parser one request after the other, as long as each is answered at once and the turn lasts.
    private func feedParser() {
        isFeeding = true
        while partsLeft > 0, let part = nextPart() {
            partsLeft -= 1
            context?.fireChannelRead(wrapInboundOut(part))
        }
        isFeeding = false
        if partsLeft == 0 { resume() }
    }

    /// What has come of one request, if that can be looked at now.
    private func nextPart() -> ByteBuffer? {
        guard !isEmpty, let reader, reader.acceptsInput else { return nil }
        guard !reader.discardsInput else {
            waiting = ByteBuffer()
            return nil
        }
        let count = reader.remainingBodyBytes ?? waiting.withUnsafeReadableBytes { $0.endOfEmptyLine }
        return waiting.readSlice(length: min(count, waiting.readableBytes))
    }

    /// Has what waits go on, once an answer is written or the turn is over.
    func resume() {
        guard !isEmpty, !isFeeding, !isScheduled else { return }
        isScheduled = true
        let eventLoop = loop.eventLoop.assumeIsolated()
        guard partsLeft == 0 else { return eventLoop.execute { self.takeTurn() } }
        eventLoop.executeAfterPendingIO {
            self.partsLeft = Limits.requestPartsPerTurn
            self.takeTurn()
        }
    }

    private func takeTurn() {
        isScheduled = false
        feedParser()
        heldBytes = waiting.readableBytes
        guard isEmpty else { return }
        waiting = ByteBuffer()
        reader?.resumeReading()
        if isHalfClosed { context?.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
    }
}

extension UnsafeRawBufferPointer {
    /// Where the first empty line ends, and with it a request without a body, or with one in chunks.
    ///
    /// Without an empty line it is all there is.
    fileprivate var endOfEmptyLine: Int {
        let (cr, lf) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))
        var offset = 3
        while offset < count {
            // The next place where `\r\n\r\n` could end, as the letter here tells.
            switch self[offset] {
            case lf:
                let isEnd = self[offset - 1] == cr && self[offset - 2] == lf && self[offset - 3] == cr
                if isEnd { return offset + 1 }
                offset += 2
            case cr: offset += 1
            default: offset += 4
            }
        }
        return count
    }
}
