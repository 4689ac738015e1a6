// HTTP1Handler.swift: HTTP/1.1 requests and answers of one connection.
// Belongs here: collecting a bounded request, their order, keep-alive, idle ones. Never here: parsing (NIOHTTP1),
// how an answer is written down (HTTP1Response.swift).
// A request is looked at once the answer to the one before is written: so answers never nest, and a client that does
// not read has one of them at most. While any waits behind it, nothing more is parsed (RequestIntake.swift), or read.

internal import Calls
import NIOCore
import NIOHTTP1

// Guarded by the connection's event loop.
final class HTTP1Handler: ChannelDuplexHandler, RemovableChannelHandler, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = Never
    typealias OutboundOut = ByteBuffer

    /// What the parser says.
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
    /// The client sends no more, and reads what it is answered.
    private var isHalfClosed = false

    // MARK: the request that is arriving, or is being answered

    /// Nil unless it is arriving.
    private var request: HTTPRequest?
    /// The bytes of its body, as the loop counts them.
    private var heldBytes = 0 {
        didSet {
            loop.partialBytes += heldBytes - oldValue
            account.incomingBytes = heldBytes
        }
    }
    /// Whether the connection goes on behind its answer.
    private var keepsAlive = true
    private var isHead = false
    /// Whether its client knows answers in chunks.
    private var supportsChunked = true
    /// The answer to a request for a WebSocket.
    private var handshake: HTTPHeaders?
    /// It asks for another protocol.
    ///
    /// NIO's parser takes nothing as HTTP that follows it, whatever the answer.
    private var isLastRequest = false
    /// The last request has come to its end: what follows has no meaning, and is not read.
    private var isInputDone = false
    /// It was refused while it arrived: the rest is read, and ignored, before the connection is closed.
    ///
    /// Closing a socket with unread input resets the connection, and the client may lose the answer.
    private var awaitsEnd = false
    /// The parser has given up within headers that are too long: the rest is read for a while, for the same reason.
    private var dropsHeaders = false

    // MARK: its answer

    /// The answer that the handler gives in parts, while it does.
    private var stream: HTTPStream?
    /// The answer is given, and the channel has not written it to its end.
    private var isWritePending = false {
        didSet { loop.pendingResponses += (isWritePending ? 1 : 0) - (oldValue ? 1 : 0) }
    }
    /// The bytes of it that no other promise accounts for.
    private var unwrittenBytes = 0
    private var isFlushScheduled = false

    // MARK: what waits

    private let intake: RequestIntake
    /// What was parsed behind the request that is being answered: of the next one at most.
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
        // The parser has had its say about a request without an end.
        if event as? ChannelEvent == .inputClosed { closeIfDone(context.channel) }
        context.fireUserInboundEventTriggered(event)
    }

    /// Closes a connection that has no more calls, or may have none, once it has nothing to say.
    private func closeIfDone(_ channel: any Channel) {
        guard isDraining || isHalfClosed && queued.isEmpty && intake.isEmpty, !isWritePending,
            case .idle = state
        else { return }
        // A request that waits is not begun any more.
        state = .closing
        channel.closeInNextTask()
    }

    /// The client sends no more: what it has sent is answered, but nothing waits for it that may have no end.
    ///
    /// It may be gone altogether, and only a write that fails would tell.
    func clientHalfClosed() {
        isHalfClosed = true
        if let stream { loop.http.halfClosed(stream) }
    }

    func read(context: ChannelHandlerContext) {
        isReadWanted = !queued.isEmpty || !intake.isEmpty
        if !isReadWanted, !isInputDone, !isHalfClosed { context.read() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The parser has given up before: what it met is answered, or will be, and the rest has no meaning.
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

    /// Whether what comes belongs to the next request, or to none.
    private var isReady: Bool {
        switch state {
        case .idle: !isWritePending
        case .receiving, .upgrading, .closing: true
        case .handling, .streaming: false
        }
    }

    /// Whether a request that comes now is looked at now.
    var acceptsInput: Bool { isReady && queued.isEmpty && context != nil }

    /// Whether nothing that comes has a meaning any more.
    var discardsInput: Bool {
        if case .closing = state { !awaitsEnd } else { false }
    }

    /// How much of what comes belongs to the request that is arriving, if its client has said so.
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

    /// Looks at the next request that came behind the last, in a task of its own, for the channel is still at work.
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

    /// Reads from the connection again, if nothing waits any more.
    func resumeReading() {
        if isReadWanted, let context { read(context: context) }
    }

    private func begin(_ head: HTTPRequestHead) {
        guard case .idle = state, let context else { return }
        let request = HTTPRequest(head, peer: peer)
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

    /// Answers a request of which more is to come, as the last one.
    private func refuse(_ response: HTTPResponse) {
        awaitsEnd = true
        writeLast(response)
    }

    /// Answers what is no request.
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
                // The pipeline is gone already.
                channel.close(promise: nil)
            }
        }
        context.writeAndFlush(
            wrapOutboundOut(ByteBuffer(switchingTo: handshake)), promise: written)
    }

    // MARK: answers

    private func completeRequest(_ response: HTTPResponse) {
        guard case .handling = state else { return }
        write(response)
    }

    /// Writes an answer in whole, as one piece.
    private func write(_ response: HTTPResponse) {
        let isLast = !keepsAlive || isDraining
        var response = response
        // Without it clients of HTTP/1.0 wait for the end of the connection.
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

    /// Writes the end of an answer, behind which the next request may be looked at.
    ///
    /// - Parameter byteCount: what counts of it as held for the client, if that does not take it at once.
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

    // MARK: time

    private func timedOut() {
        if isWritePending {
            // A long answer may take long to read.
            if account.bufferedBytes > 0, !account.isSlow(at: loop.nowNanoseconds) {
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
        // Without chunks the end of the connection is the end of the answer.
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

    /// Many small parts of one turn leave in one write.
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
