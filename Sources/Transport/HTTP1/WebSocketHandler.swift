// WebSocketHandler.swift: one WebSocket connection as a stream of messages.
// Belongs here: frame types, size and time limits of incomplete messages, the closing handshake. Never here: framing
// and the upgrade (NIOWebSocket), message contents (Server).
// Source: RFC 6455 sections 5.1, 5.5, 7.4.

internal import Calls
import NIOCore
import NIOWebSocket

// Guarded by the connection's event loop.
final class WebSocketHandler: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = WebSocketFrame
    typealias OutboundIn = Never
    typealias OutboundOut = WebSocketFrame

    private let loop: LoopContext
    private let request: HTTPRequest
    private let limits: ConnectionLimits
    /// The fragments of the current message so far; nil between messages.
    private var partial: [UInt8]?
    /// The size of `partial`, which is counted in `loop.partialBytes`.
    private var heldBytes = 0 {
        didSet {
            loop.partialBytes += heldBytes - oldValue
            account.incomingBytes = heldBytes + frameBytes
        }
    }
    /// The size of the decoder's incomplete frame, which is counted in `loop.partialBytes`.
    private var frameBytes = 0 {
        didSet {
            loop.partialBytes += frameBytes - oldValue
            account.incomingBytes = heldBytes + frameBytes
        }
    }
    /// Runs while an incoming message is incomplete.
    private var timeout: Scheduled<Void>?
    private var context: ChannelHandlerContext?
    private var stream: HTTPStream?
    private let account: WriteAccount
    private var isReadWanted = false
    /// False between `HTTPStream.pauseReceiving` and `resumeReceiving`.
    private var isReading = true
    private var isClosing = false
    /// Whether a fragmented outgoing message is in progress.
    private var isSendingParts = false
    private var isFlushScheduled = false

    init(request: HTTPRequest, limits: ConnectionLimits, account: WriteAccount) {
        loop = account.loop
        self.request = request
        self.limits = limits
        self.account = account
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let stream = HTTPStream(sink: self, isWebSocket: true)
        self.stream = stream
        // Deferred, because `HTTPUpgrade.finish` is still replacing the pipeline's handlers.
        loop.eventLoop.execute { [self] in
            guard self.context != nil else { return }
            if !loop.http.open(request, stream) { abort() }
        }
        // Restart reading, which stopped while the upgrade response was being written.
        read(context: context)
    }

    func handlerRemoved(context: ChannelHandlerContext) { tearDown() }

    func channelInactive(context: ChannelHandlerContext) {
        tearDown()
        context.fireChannelInactive()
    }

    private func tearDown() {
        context = nil
        partial = nil
        heldBytes = 0
        frameBytes = 0
        stopTimer()
        guard let stream else { return }
        self.stream = nil
        guard stream.isOpen else { return }
        stream.detach()
        loop.http.closed(stream)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.reportFailure(
            .protocolError(peer: request.peer.address, reason: "WebSocket: \(error)"))
        close(.protocolError)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is DrainEvent { return close(.goingAway) }
        context.fireUserInboundEventTriggered(event)
    }

    func read(context: ChannelHandlerContext) {
        // Backpressure: stop reading pings and requests while the client does not read the responses.
        isReadWanted = !context.channel.isWritable
        if !isReadWanted { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if isReadWanted { read(context: context) }
        context.fireChannelWritabilityChanged()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        loop.counters.received(bytes: frame.data.readableBytes, messageBytes: 0)
        frameBytes = 0
        receive(frame)
        if partial == nil { stopTimer() } else { startTimer() }
    }

    private func receive(_ frame: WebSocketFrame) {
        guard !isClosing else { return }
        guard frame.maskKey != nil else { return close(.protocolError) }
        switch frame.opcode {
        case .text, .binary:
            guard partial == nil else { return close(.protocolError) }
            partial = []
            append(frame)
        case .continuation:
            guard partial != nil else { return close(.protocolError) }
            append(frame)
        case .ping:
            send(WebSocketFrame(fin: true, opcode: .pong, data: frame.unmaskedData))
        case .connectionClose:
            isClosing = true
            if let stream, stream.isOpen { loop.http.halfClosed(stream) }
            send(WebSocketFrame(fin: true, opcode: .connectionClose, data: frame.unmaskedData))
        case .pong: break
        default: close(.protocolError)
        }
    }

    /// Appends a fragment, and delivers the message if the fragment is the last.
    private func append(_ frame: WebSocketFrame) {
        let data = frame.unmaskedData
        guard heldBytes + data.readableBytes <= limits.httpBodyBytesMax,
            loop.admitsPartial(bytes: data.readableBytes),
            loop.admitsIncomplete(bytes: heldBytes, from: request.peer)
        else {
            return close(.messageTooLarge)
        }
        partial?.append(contentsOf: data.readableBytesView)
        heldBytes += data.readableBytes
        guard frame.fin, let message = partial else { return }
        partial = nil
        heldBytes = 0
        guard let stream, stream.isOpen else { return }
        loop.http.received(stream, message)
    }

    /// Accounts for an incomplete frame of which the decoder holds `frameBytes`.
    func notePartialFrame(frameBytes: Int) {
        guard let context else { return }
        self.frameBytes = frameBytes
        startTimer()
        // If memory is short, closing the connection is the only way to free the decoder's buffer.
        guard
            !loop.admitsPartial(bytes: 0)
                || !loop.admitsIncomplete(bytes: frameBytes, from: request.peer)
        else { return }
        context.channel.closeInNextTask()
    }

    private func startTimer() {
        guard timeout == nil, context != nil else { return }
        timeout = loop.eventLoop.scheduleTask(in: .nanoseconds(limits.requestTimeoutNanoseconds)) {
            [weak self] in
            self?.timedOut()
        }
    }

    private func stopTimer() {
        timeout?.cancel()
        timeout = nil
    }

    private func timedOut() {
        timeout = nil
        // While reading is paused, the delay is not the client's fault.
        guard isReading, !isReadWanted else { return startTimer() }
        loop.report(
            .connectionTimedOut(peer: request.peer.address, phase: "WebSocket message incomplete"))
        context?.close(promise: nil)
    }

    private func send(_ frame: WebSocketFrame) {
        guard let context else { return }
        let count = frame.data.readableBytes
        account.add(count)
        loop.counters.sent(bytes: count, messageBytes: 0)
        let written = loop.eventLoop.makePromise(of: Void.self)
        let channel = context.channel
        let isLast = frame.opcode == .connectionClose
        written.futureResult.whenComplete { [self] _ in
            let isDrained = account.remove(count)
            if isLast { return channel.closeInNextTask() }
            guard isDrained, let stream, stream.isOpen else { return }
            loop.http.drained(stream)
        }
        context.write(wrapOutboundOut(frame), promise: written)
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        loop.eventLoop.execute { [self] in
            isFlushScheduled = false
            self.context?.flush()
        }
    }

    private func close(_ code: WebSocketErrorCode) {
        guard let context, !isClosing else { return }
        isClosing = true
        var data = context.channel.allocator.buffer(capacity: 2)
        data.write(webSocketErrorCode: code)
        send(WebSocketFrame(fin: true, opcode: .connectionClose, data: data))
    }
}

extension WebSocketHandler: HTTPStreamSink {
    var bufferedBytes: Int { account.bufferedBytes }

    func respond(_ response: HTTPResponse) {
        write(response.body, endsMessage: true)
        end()
    }

    func begin(_ response: HTTPResponse) {}

    func write(_ bytes: [UInt8], endsMessage: Bool) {
        guard !isClosing, !bytes.isEmpty else { return }
        let opcode: WebSocketOpcode = isSendingParts ? .continuation : .text
        isSendingParts = !endsMessage
        send(WebSocketFrame(fin: endsMessage, opcode: opcode, data: ByteBuffer(bytes: bytes)))
    }

    func end() {
        stream = nil
        close(.normalClosure)
    }

    func abort() {
        stream = nil
        close(.unexpectedServerError)
    }

    func setReading(_ isOn: Bool) {
        isReading = isOn
        // This fails only on a closing channel, where it no longer matters.
        context?.channel.setOption(.autoRead, value: isOn).whenFailure { _ in }
    }
}
