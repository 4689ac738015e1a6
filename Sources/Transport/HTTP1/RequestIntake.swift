// RequestIntake.swift: feeds the HTTP/1.1 parser one request at a time.
// Belongs here: buffering pipelined requests as raw bytes, and scheduling them. Never here: parsing (NIOHTTP1),
// handling requests (HTTP1Handler.swift).
// NIO's parser consumes all its input, and a parsed request takes up to 40 times the memory of its bytes. So the parser
// gets the next request only after the previous response is written.

internal import Calls
import NIOCore

/// Buffers a client's unparsed requests; confined to its event loop.
final class RequestIntake: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let loop: LoopContext
    private let peer: PeerInfo
    /// The handler of the requests; nil after a protocol upgrade or a disconnect.
    var reader: HTTP1Handler?
    private var context: ChannelHandlerContext?
    private var waiting = ByteBuffer()
    /// The bytes of `waiting` that are counted in `loop.pipelinedBytes`.
    private var heldBytes = 0 {
        didSet { loop.pipelinedBytes += heldBytes - oldValue }
    }
    /// How many more buffers may go to the parser before this connection yields to others.
    private var partsLeft = 0
    private var isFeeding = false
    private var isScheduled = false
    /// Whether the client has closed its sending side; the parser is notified after the buffered bytes.
    private var isHalfClosed = false

    init(loop: LoopContext, peer: PeerInfo) {
        self.loop = loop
        self.peer = peer
    }

    /// Whether all received bytes have been passed to the parser.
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

    /// Forwards the buffered bytes, which belong to the upgraded protocol.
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

    /// Copies bytes that cannot be parsed yet, to avoid retaining the channel's possibly much larger buffer.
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

    /// Passes requests to the parser while responses complete immediately and the turn's budget lasts.
    private func feedParser() {
        isFeeding = true
        while partsLeft > 0, let part = nextPart() {
            partsLeft -= 1
            context?.fireChannelRead(wrapInboundOut(part))
        }
        isFeeding = false
        if partsLeft == 0 { resume() }
    }

    /// The received bytes of the next request; nil if there are none or the handler is not ready.
    private func nextPart() -> ByteBuffer? {
        guard !isEmpty, let reader, reader.acceptsInput else { return nil }
        guard !reader.discardsInput else {
            waiting = ByteBuffer()
            return nil
        }
        let count =
            reader.remainingBodyBytes ?? waiting.withUnsafeReadableBytes { $0.endOfEmptyLine }
        return waiting.readSlice(length: min(count, waiting.readableBytes))
    }

    /// Schedules parsing of the buffered bytes, after a response is written or the turn's budget is used up.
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
    /// The offset after the first empty line, which ends the headers or a chunked body; `count` if there is none.
    fileprivate var endOfEmptyLine: Int {
        let cr = UInt8(ascii: "\r")
        let lf = UInt8(ascii: "\n")
        var offset = 3
        while offset < count {
            // Skip to the next offset at which `\r\n\r\n` could end, given the current byte.
            switch self[offset] {
            case lf:
                let isEnd =
                    self[offset - 1] == cr && self[offset - 2] == lf && self[offset - 3] == cr
                if isEnd { return offset + 1 }
                offset += 2
            case cr: offset += 1
            default: offset += 4
            }
        }
        return count
    }
}
