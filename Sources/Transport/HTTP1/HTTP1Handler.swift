// HTTP1Handler.swift: the HTTP/1.1 requests and responses of one connection.
// Belongs here: buffering a bounded request, request ordering, keep-alive, idle timeouts. Never here: parsing
// (NIOHTTP1), response encoding (HTTP1Response.swift).
// A request is processed only after the previous response is written, so a client that does not read has at most one
// response buffered. While a pipelined request waits, nothing more is parsed (RequestIntake.swift) or read.

internal import Calls
import NIOCore
import NIOHTTP1

// Guarded by the connection's event loop.
final class HTTP1Handler: ChannelDuplexHandler, RemovableChannelHandler, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = Never
    typealias OutboundOut = ByteBuffer

    private enum ParserEvent {
        case part(HTTPServerRequestPart)
        case fault(HTTPParserError)
    }

    private let loop: LoopContext
    private let peer: PeerInfo
    private let limits: ConnectionLimits
    private let account: WriteAccount
    private let upgrade: HTTPUpgrade
    private var context: ChannelHandlerContext?
    private var state = HTTP1State.idle {
        didSet { loop.pendingResponses += state.pendingResponses - oldValue.pendingResponses }
    }
    private var isDraining = false
    /// Whether the client has closed its sending side; it may still read responses.
    private var isHalfClosed = false

    // MARK: the current request

    /// The request being received; nil once it is complete.
    private var request: HTTPRequest?
    /// The size of the body received so far, which is counted in `loop.partialBytes`.
    private var heldBytes = 0 {
        didSet {
            loop.partialBytes += heldBytes - oldValue
            account.incomingBytes = heldBytes
        }
    }
    /// Whether the connection stays open after the response.
    private var keepsAlive = true
    private var isHead = false
    /// Whether the client supports chunked transfer encoding.
    private var supportsChunked = true
    /// The response headers for an accepted WebSocket upgrade.
    private var handshake: HTTPHeaders?
    /// Whether the request asks for a protocol upgrade; NIO parses no HTTP after it, even if the upgrade is declined.
    private var isLastRequest = false
    /// Whether an upgrade request has been fully received, after which this handler reads nothing more.
    private var isInputDone = false
    /// Whether the request was rejected midway, and its remainder must be read and discarded before closing.
    ///
    /// Closing a socket with unread input resets the connection, and the client may lose the response.
    private var awaitsEnd = false
    /// Whether the headers were too long; input is discarded for a while so that the client gets the response.
    private var dropsHeaders = false

    // MARK: the current response

    /// The streamed response in progress, if any.
    private var stream: HTTPStream?
    /// Whether the end of the response has been passed to the channel but not yet written to the socket.
    private var isWritePending = false {
        didSet { loop.pendingResponses += (isWritePending ? 1 : 0) - (oldValue ? 1 : 0) }
    }
    /// The bytes of a non-streamed response that are charged to `account` until the write completes.
    private var unwrittenBytes = 0
    private var isFlushScheduled = false

    // MARK: pipelined input

    private let intake: RequestIntake
    /// Parser events that wait for the current response to finish; they belong to at most one request.
    private var queued = CircularBuffer<ParserEvent>(initialCapacity: 0)
    private var isReadWanted = false
    private let timer: IdleTimer

    init(
        limits: ConnectionLimits, account: WriteAccount, intake: RequestIntake,
        upgrade: HTTPUpgrade
    ) {
        loop = account.loop
        peer = account.peer
        self.limits = limits
        self.account = account
        self.upgrade = upgrade
        self.intake = intake
        timer = IdleTimer(loop: account.loop)
    }

    // MARK: the channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        timer.start { [weak self] in self?.timedOut() }
        timer.arm(nanoseconds: limits.httpIdleTimeoutNanoseconds)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        tearDown()
    }

    func channelInactive(context: ChannelHandlerContext) {
        tearDown()
        context.fireChannelInactive()
    }

    private func tearDown() {
        timer.stop()
        context = nil
        state = .closing
        dropRequest()
        queued.removeAll()
        guard let stream else { return }
        self.stream = nil
        guard stream.isOpen else { return }
        stream.detach()
        loop.http.closed(stream)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is DrainEvent {
            isDraining = true
            if let stream { loop.http.stopping(stream) }
            closeIfDone(context.channel)
            return
        }
        // By now the parser has reported any truncated request.
        if event as? ChannelEvent == .inputClosed { closeIfDone(context.channel) }
        context.fireUserInboundEventTriggered(event)
    }

    /// Closes a draining or half-closed connection once its last response is written.
    private func closeIfDone(_ channel: any Channel) {
        guard isDraining || isHalfClosed && queued.isEmpty && intake.isEmpty, !isWritePending,
            case .idle = state
        else { return }
        // Requests that are still queued are dropped.
        state = .closing
        channel.closeInNextTask()
    }

    /// Handles a half-close: requests already sent still get responses, but unbounded streams must end.
    ///
    /// The client may have disconnected entirely, which only a failed write would reveal.
    func clientHalfClosed() {
        isHalfClosed = true
        if let stream { loop.http.halfClosed(stream) }
    }

    func read(context: ChannelHandlerContext) {
        isReadWanted = !queued.isEmpty || !intake.isEmpty
        if !isReadWanted, !isInputDone, !isHalfClosed { context.read() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Ignore this error: it follows an earlier parser error, which gets its own response.
        if error is ByteToMessageDecoderError { return }
        guard let fault = error as? HTTPParserError else {
            loop.reportFailure(
                .connectionFailed(peer: peer.address, reason: SystemErrorText.of(error)))
            context.close(promise: nil)
            return
        }
        receive(.fault(fault))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        receive(.part(unwrapInboundIn(data)))
    }

    // MARK: requests

    /// Whether parser events can be processed now, because no earlier response is outstanding.
    private var isReady: Bool {
        switch state {
        case .idle: !isWritePending
        case .receiving, .upgrading, .closing: true
        case .handling, .streaming: false
        }
    }

    /// Whether `RequestIntake` may pass more bytes to the parser.
    var acceptsInput: Bool { isReady && queued.isEmpty && context != nil }

    /// Whether the connection is closing and ignores all further input.
    var discardsInput: Bool {
        if case .closing = state { !awaitsEnd } else { false }
    }

    /// The body bytes still expected for the current request; nil if none, or without a Content-Length.
    var remainingBodyBytes: Int? {
        guard let length = request?.header("content-length"), let count = Int(length),
            count > heldBytes
        else { return nil }
        return count - heldBytes
    }

    private func receive(_ parsed: ParserEvent) {
        guard isReady, queued.isEmpty else { return queued.append(parsed) }
        process(event: parsed)
    }

    private func process(event parsed: ParserEvent) {
        switch parsed {
        case .part(.head(let head)): begin(head)
        case .part(.body(let buffer)):
            loop.counters.received(bytes: buffer.readableBytes, messageBytes: 0)
            append(buffer)
        case .part(.end): endRequest()
        case .fault(let fault): refuse(fault)
        }
    }

    /// Processes the next pipelined request in a new task, because the channel may still be inside the previous write.
    private func processQueued() {
        loop.eventLoop.execute { [self] in
            while isReady, let next = queued.popFirst() {
                process(event: next)
                if case .part(.end) = next { break }
            }
            guard queued.isEmpty, let context else { return }
            closeIfDone(context.channel)
            intake.resume()
            resumeReading()
        }
    }

    /// Issues a postponed read, if no pipelined input is left.
    func resumeReading() {
        if isReadWanted, let context { read(context: context) }
    }

    private func begin(_ head: HTTPRequestHead) {
        guard case .idle = state, let context else { return }
        let request = HTTPRequest(head, peer: peer)
        if loop.diversion.refuses(path: request.path) { return abort() }
        isLastRequest = request.requestsUpgrade
        keepsAlive = head.isKeepAlive && !isLastRequest
        isHead = head.method == .HEAD
        supportsChunked = head.version == .http1_1
        let size = request.headers.reduce(head.uri.utf8.count) { size, field in
            size + field.0.utf8.count + field.1.utf8.count + 32
        }
        guard size <= limits.headerListBytesMax else { return refuse(HTTPResponse(status: 431)) }
        if supportsChunked, request.header("expect")?.lowercased() == "100-continue" {
            let continueResponse = ByteBuffer(staticString: "HTTP/1.1 100 Continue\r\n\r\n")
            context.writeAndFlush(wrapOutboundOut(continueResponse), promise: nil)
        }
        if isLastRequest { handshake = upgrade.headers(for: head, on: context.channel) }
        self.request = request
        state = .receiving
    }

    private func append(_ buffer: ByteBuffer) {
        guard case .receiving = state else { return }
        let count = heldBytes + buffer.readableBytes
        if count > limits.httpBodyBytesMax, let request {
            return refuse(loop.http.rejection(tooLarge: request))
        }
        guard loop.admitsPartial(bytes: buffer.readableBytes),
            loop.admitsIncomplete(bytes: count, from: peer)
        else {
            return refuse(HTTPResponse(status: 503))
        }
        request?.body.append(contentsOf: buffer.readableBytesView)
        heldBytes = count
    }

    /// Rejects a partly received request; the connection closes after the rest has arrived.
    private func refuse(_ response: HTTPResponse) {
        awaitsEnd = true
        writeLast(response)
    }

    /// Responds to malformed input and closes the connection.
    private func refuse(_ fault: HTTPParserError) {
        loop.reportFailure(.protocolError(peer: peer.address, reason: "HTTP/1.1: \(fault)"))
        if case .closing = state {
            context?.close(promise: nil)
            return
        }
        dropsHeaders = fault == .headerOverflow
        isHead = false
        writeLast(HTTPResponse(status: dropsHeaders ? 431 : 400))
    }

    private func writeLast(_ response: HTTPResponse) {
        dropRequest()
        keepsAlive = false
        write(response)
    }

    private func dropRequest() {
        request = nil
        heldBytes = 0
    }

    private func endRequest() {
        isInputDone = isLastRequest
        if awaitsEnd {
            awaitsEnd = false
            if !isWritePending { context?.channel.closeInNextTask() }
        }
        guard case .receiving = state, let request else { return }
        dropRequest()
        if let handshake { return makeWebSocket(request, handshake) }
        timer.disarm()
        handle(request)
    }

    private func handle(_ request: HTTPRequest) {
        state = .handling
        let stream = HTTPStream(sink: self, isWebSocket: false)
        self.stream = stream
        if loop.http.open(request, stream) {
            if isDraining, stream.isOpen { loop.http.stopping(stream) }
            if isHalfClosed { clientHalfClosed() }
            return
        }
        self.stream = nil
        stream.detach()
        let eventLoop = loop.eventLoop
        loop.http.handle(request) { response in
            if eventLoop.inEventLoop {
                self.completeRequest(response)
            } else {
                eventLoop.execute { self.completeRequest(response) }
            }
        }
    }

    private func makeWebSocket(_ request: HTTPRequest, _ handshake: HTTPHeaders) {
        guard let context else { return }
        state = .upgrading
        let channel = context.channel
        let written = loop.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenSuccess { [self] in
            do {
                guard !isDraining, !isHalfClosed else { return channel.closeInNextTask() }
                try upgrade.finish(request, from: self, on: channel)
            } catch {
                // The pipeline has already been torn down.
                channel.close(promise: nil)
            }
        }
        context.writeAndFlush(
            wrapOutboundOut(ByteBuffer(switchingTo: handshake)), promise: written)
    }

    // MARK: responses

    private func completeRequest(_ response: HTTPResponse) {
        guard case .handling = state else { return }
        write(response)
    }

    /// Writes a complete response as one buffer.
    private func write(_ response: HTTPResponse) {
        let isLast = !keepsAlive || isDraining
        var response = response
        // Without this header, HTTP/1.0 clients wait for the connection to close.
        if !supportsChunked, !isLast { response.headers.append(("connection", "keep-alive")) }
        let count = isHead ? 0 : response.body.count
        var bytes = ByteBuffer(
            headOf: response, .length(response.body.count), isLast: isLast, bodyBytes: count)
        if count > 0 {
            loop.counters.sent(bytes: count, messageBytes: 0)
            bytes.writeBytes(response.body)
        }
        write(end: bytes, isLast: isLast, byteCount: count)
    }

    /// Writes the final bytes of a response, after which the next request may be processed.
    ///
    /// - Parameter byteCount: the bytes to charge to `account` if the write does not complete immediately.
    private func write(end bytes: ByteBuffer, isLast: Bool, byteCount: Int = 0) {
        guard let context else { return }
        state = isLast ? .closing : .idle
        let channel = context.channel
        let written = loop.eventLoop.makePromise(of: Void.self)
        isWritePending = true
        written.futureResult.whenComplete { [self] _ in writeCompleted(channel, isLast: isLast) }
        context.writeAndFlush(wrapOutboundOut(bytes), promise: written)
        guard isWritePending else { return }
        unwrittenBytes = byteCount
        if byteCount > 0 { account.add(byteCount) }
        timer.arm(nanoseconds: limits.httpIdleTimeoutNanoseconds)
    }

    private func writeCompleted(_ channel: any Channel, isLast: Bool) {
        isWritePending = false
        if unwrittenBytes > 0 { _ = account.remove(unwrittenBytes) }
        unwrittenBytes = 0
        guard context != nil else { return }
        if isLast {
            if dropsHeaders {
                timer.arm(nanoseconds: Limits.headerDiscardNanoseconds)
            } else if !awaitsEnd {
                channel.closeInNextTask()
            }
            return
        }
        timer.arm(nanoseconds: limits.httpIdleTimeoutNanoseconds)
        if !queued.isEmpty {
            processQueued()
        } else if intake.isEmpty {
            closeIfDone(channel)
        } else {
            intake.resume()
        }
    }

    // MARK: timeouts

    private func timedOut() {
        if isWritePending {
            // Keep waiting while the client reads a large response at a reasonable rate.
            if account.bufferedBytes > 0, account.isReading() {
                return timer.arm(nanoseconds: limits.httpIdleTimeoutNanoseconds)
            }
            report(timeoutOf: "HTTP/1.1 response not read")
        } else if case .receiving = state {
            report(timeoutOf: "HTTP/1.1 request incomplete")
        }
        context?.close(promise: nil)
    }

    private func report(timeoutOf phase: String) {
        loop.report(.connectionTimedOut(peer: peer.address, phase: phase))
    }
}

extension HTTP1Handler: HTTPStreamSink {
    var bufferedBytes: Int { account.bufferedBytes }

    func respond(_ response: HTTPResponse) {
        stream = nil
        completeRequest(response)
    }

    func begin(_ response: HTTPResponse) {
        guard let context, case .handling = state else { return }
        // Without chunked encoding, closing the connection marks the end of the response.
        if !supportsChunked || isDraining { keepsAlive = false }
        state = .streaming
        let head = ByteBuffer(
            headOf: response, supportsChunked ? .chunks : .close, isLast: !keepsAlive)
        context.write(wrapOutboundOut(head), promise: nil)
        flushLater()
    }

    func write(_ bytes: [UInt8], endsMessage: Bool) {
        guard let context, case .streaming = state else { return }
        let count = bytes.count
        account.add(count)
        loop.counters.sent(bytes: count, messageBytes: 0)
        let written = loop.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenComplete { [self] _ in
            guard account.remove(count), let stream, stream.isOpen else { return }
            loop.http.drained(stream)
        }
        let part = supportsChunked ? ByteBuffer(chunk: bytes) : ByteBuffer(bytes: bytes)
        context.write(wrapOutboundOut(part), promise: written)
        flushLater()
    }

    /// Defers the flush, so that the small writes of one turn share a system call.
    private func flushLater() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        loop.eventLoop.execute { [self] in
            isFlushScheduled = false
            context?.flush()
        }
    }

    func end() {
        stream = nil
        guard case .streaming = state else { return }
        let end = supportsChunked ? ByteBuffer(staticString: "0\r\n\r\n") : ByteBuffer()
        write(end: end, isLast: !keepsAlive || isDraining)
    }

    func abort() {
        stream = nil
        state = .closing
        context?.close(promise: nil)
    }

    func setReading(_ isOn: Bool) {}
}
