// HTTP2Connection.swift: the channel handler of one HTTP/2 connection.
// Belongs here: the connection's state and lifecycle. Never here: frames (HTTP2Connection+Receive.swift,
// HTTP2Connection+Send.swift), timeouts (HTTP2Connection+Limits.swift), C callbacks (HTTP2Callbacks.swift).
// Invariant: `calls[i].slot == i`, and a call stays in `calls` from its HEADERS until nghttp2 closes its stream, so
// nghttp2's pointers to calls remain valid.
// @exclusivity(unchecked) marks structs that are mutated several times per call, where the checks cost 10% of a call.
// This is safe because one thread owns them and their methods never call back into the connection.

import CNGHTTP2
internal import Calls
import NIOCore

// Guarded by the connection's event loop.
final class HTTP2Connection: ChannelDuplexHandler, ResponseHolder, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Never
    typealias OutboundOut = ByteBuffer

    let loop: LoopContext
    let peer: PeerInfo
    let limits: ConnectionLimits
    let methods: MethodTable
    let servesRPC: Bool
    /// Whether non-gRPC HTTP requests are served.
    let servesHTTP: Bool

    var session: HTTP2Session?
    var context: ChannelHandlerContext?
    @exclusivity(unchecked) var calls: [RPCCall] = []
    /// The connection's index in `loop.connections`.
    var slot = -1

    // Receiving.
    /// The stream whose request headers are being read; 0 is none.
    var headerStreamID: Int32 = 0
    @exclusivity(unchecked) var headers = RequestHeaders()
    var lastCall: RPCCall?
    var unconsumedBytes = 0
    var partialBytes = 0 {
        didSet { loop.partialBytes += partialBytes - oldValue }
    }
    var messageBytesReceived = 0
    var readWanted = false
    /// Whether a call into nghttp2 is in progress, during which the session must not be freed.
    var isInSession = false
    var isTornDown = false

    // Sending.
    var isDirty = false
    var isFlushing = false
    var closesAfterFlush = false
    var isClosing = false
    var bufferedBytes = 0 {
        didSet {
            loop.bufferedBytes += bufferedBytes - oldValue
            measureReading()
        }
    }
    /// The sum of its calls' `SendQueue.retainedBytes`.
    var retainedBytes = 0 {
        didSet { loop.memory.chargeUnread(retainedBytes - oldValue) }
    }
    var messageBytesSent = 0
    /// The bytes still to be queued for all messages started by `RPCCall.beginMessage`.
    var missingPartBytes = 0
    var lending = BufferLending()
    /// The channel's unwritten bytes at the last check; `uncheckedBytes` counts the bytes passed to it since.
    var channelBytes = 0 {
        didSet {
            loop.channelBytes += channelBytes - oldValue
            measureReading()
        }
    }
    var uncheckedBytes = 0
    /// Whether a callback is pending for when the channel has written everything.
    var awaitsEmptyChannel = false
    var progress = ClientProgress()
    var drainedCalls: [RPCCall] = []

    // Limits.
    @exclusivity(unchecked) var pingPolicy = PingPolicy()
    var pings = RateWindow()
    /// The ping whose ack is delayed (`LoopContext.holdPing`); `measuresFlow` is true if the ping arrived during a bulk
    /// transfer, whose bandwidth the client is measuring.
    var heldPing: (payload: UInt64, arrival: Int64, measuresFlow: Bool)?
    /// Whether the connection is in `loop.pinged`.
    var isPinged = false
    var resets = RateWindow()
    var settings = RateWindow()
    var lastReadNanoseconds: Int64 = 0
    var keepaliveTask: Scheduled<Void>?
    var isDraining = false
    var drainStartTime: Int64 = 0
    var hasSentFinalGoAway = false
    /// Whether the connection opened while clients were turned away.
    var isRestricted = false
    /// Set while the server withholds its handshake; the task closes the connection.
    var hold: Scheduled<Void>?

    init(
        loop: LoopContext, peer: PeerInfo, limits: ConnectionLimits, servesRPC: Bool,
        servesHTTP: Bool = true
    ) {
        self.servesHTTP = servesHTTP
        self.loop = loop
        self.peer = peer
        self.limits = limits
        self.servesRPC = servesRPC
        self.methods = servesRPC ? loop.methods : MethodTable.empty
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let owner = Unmanaged.passUnretained(self).toOpaque()
        guard let session = HTTP2Session(owner: owner, limits: limits) else {
            fail("no memory for an HTTP/2 session")
            return
        }
        self.session = session
        loop.register(self)
        holdIfDiverting(context.channel)
        lastReadNanoseconds = loop.nowNanoseconds
        scheduleKeepalive(after: limits.keepaliveTimeNanoseconds)
        loop.markDirty(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        tearDown()
    }

    func channelInactive(context: ChannelHandlerContext) {
        tearDown()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.reportFailure(.connectionFailed(peer: peer.address, reason: SystemErrorText.of(error)))
        context.close(promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is DrainEvent {
            drain()
            return
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let buffer = unwrapInboundIn(data)
        guard let session, !closesAfterFlush else { return }
        lastReadNanoseconds = loop.nowNanoseconds
        isInSession = true
        let taken = buffer.withUnsafeReadableBytes { session.receive($0) }
        isInSession = false
        if isTornDown {
            freeSession()
            return
        }
        // `headerStreamID` is not reset, because a header block may continue in the next read.
        lastCall = nil
        if taken < 0 {
            loop.reportFailure(
                .protocolError(peer: peer.address, reason: HTTP2Session.text(of: taken)))
            closesAfterFlush = true
        } else if unconsumedBytes > 0 {
            nghttp2_session_consume_connection(session.pointer, unconsumedBytes)
            unconsumedBytes = 0
        }
        loop.counters.received(bytes: buffer.readableBytes, messageBytes: messageBytesReceived)
        messageBytesReceived = 0
        loop.markDirty(self)
    }

    func read(context: ChannelHandlerContext) {
        // Stop reading from a client that does not read its socket. A client that is blocked only by flow control must
        // still be read, because its WINDOW_UPDATE frames would otherwise never arrive.
        if !context.channel.isWritable, let session, session.queuedFrames > Limits.queuedFramesMax {
            readWanted = true
            return
        }
        context.read()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            loop.markDirty(self)
            if readWanted {
                readWanted = false
                context.read()
            }
        }
        context.fireChannelWritabilityChanged()
    }

    /// Closes the connection after an internal error.
    func fail(_ reason: String) {
        loop.reportFailure(.connectionFailed(peer: peer.address, reason: reason))
        context?.close(promise: nil)
    }

    /// Ends all calls and frees the session.
    private func tearDown() {
        guard !isTornDown else { return }
        isTornDown = true
        keepaliveTask?.cancel()
        keepaliveTask = nil
        hold.take()?.cancel()
        loop.unregister(self)
        let ended = calls
        calls = []
        loop.callCount -= ended.count
        for call in ended { end(call, .connectionClosed) }
        headerStreamID = 0
        lastCall = nil
        drainedCalls = []
        channelBytes = 0
        heldPing = nil
        context = nil
        if !isInSession { freeSession() }
    }

    func freeSession() {
        session?.destroy()
        session = nil
    }

    /// Releases a call's resources, and notifies the handler if the call was still open.
    func end(_ call: RPCCall, _ reason: CancelReason) {
        let wasOpen = call.phase == .open
        call.phase = .closed
        discardOutput(of: call)
        call.partBytesLeft = 0
        dropPartial(call)
        if call.headerBytes > 0 { loop.memory.chargeLongLived(-call.headerBytes) }
        call.headerBytes = 0
        if wasOpen && call.isStarted {
            loop.touchRPC()
            loop.rpc.canceled(call, reason)
            loop.rpc.finished(call, .cancelled)
        }
        if let stream = call.http?.stream {
            call.http?.stream = nil
            stream.detach()
            if wasOpen { loop.http.closed(stream) }
        }
        call.context = nil
    }
}
