// PeerHandshake.swift: the first bytes of a connection, on either side, as a channel handler.
// Belongs here: waiting for TLS and for the hello, the time limit, handing over to PeerSession.
// Never here: who may connect (PeerAcceptingNegotiator.swift, PeerDialingNegotiator.swift).
// A connection ends in exactly one of two ways here: the greeter's `opened`, or its `failed`.

import NIOCore

/// What an accepted and a dialed connection do differently; called on the connection's loop.
protocol PeerNegotiator: AnyObject {
    /// Whether this side asked for the connection.
    var isDialed: Bool { get }
    /// Where the other side's calls lead, if it may speak as a client.
    var clientRelay: PeerClientRelay? { get }
    /// What is said first; nil waits for the other side.
    func opening() -> ByteBuffer?
    /// What TLS has against the other side; nil is nothing.
    func secured(_ event: TLSHandshakeEvent) -> String?
    /// Judges the other side's hello or answer.
    func received(
        _ body: ByteBuffer, make: (PeerHandshakeInfo) -> PeerConnection
    ) throws(PeerFault) -> PeerHandshakeOutcome
    /// What to send to one whose hello cannot be read; nil is nothing.
    func reply(to fault: PeerFault) -> ByteBuffer?
    /// The hello is over, whatever came of it.
    func handshakeEnded()
    func opened(_ connection: PeerConnection)
    func closed(_ connection: PeerConnection)
    /// No connection came about.
    func failed(_ reason: String)
}

/// The verdict on a hello or an answer.
enum PeerHandshakeOutcome {
    case open(PeerConnection, reply: ByteBuffer?)
    /// The greeter has already told whom it concerns.
    case close(reply: ByteBuffer?)
}

// Guarded by the connection's event loop.
final class PeerHandshake: ChannelInboundHandler, RemovableChannelHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let negotiator: any PeerNegotiator
    private let settings: PeerSettings
    private let address: String
    private let closeReason: PeerCloseReason
    private var waitsForTLS: Bool
    private var received = ByteBuffer()
    private var timeout: Scheduled<Void>?
    private var isStarted = false
    private var isFinished = false

    init(
        negotiator: any PeerNegotiator, settings: PeerSettings, address: String, isTLS: Bool,
        closeReason: PeerCloseReason
    ) {
        self.negotiator = negotiator
        self.settings = settings
        self.address = address
        self.closeReason = closeReason
        waitsForTLS = isTLS
    }

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { start(context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        start(context)
        context.fireChannelActive()
    }

    private func start(_ context: ChannelHandlerContext) {
        guard !isStarted else { return }
        isStarted = true
        let channel = context.channel
        let limit = settings.limits.handshakeNanoseconds
        timeout = context.eventLoop.scheduleTask(in: .nanoseconds(limit)) {
            let phase = self.waitsForTLS ? "TLS" : "the hello"
            self.closeReason.note("\(phase) was not finished within \(limit / 1_000_000) ms")
            channel.close(promise: nil)
        }
        if !waitsForTLS { sendOpening(context) }
    }

    private func sendOpening(_ context: ChannelHandlerContext) {
        guard let opening = negotiator.opening() else { return }
        context.writeAndFlush(wrapOutboundOut(opening), promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let event = event as? TLSHandshakeEvent else {
            context.fireUserInboundEventTriggered(event)
            return
        }
        waitsForTLS = false
        // A client's first bytes tell the rest.
        if event.applicationProtocol == "h2", event.inspection.fault == nil, negotiator.clientRelay != nil
        {
            return
        }
        if let fault = negotiator.secured(event) {
            negotiator.failed(fault)
            finish()
            context.close(promise: nil)
        } else {
            sendOpening(context)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        guard !isFinished else { return }
        received.writeBuffer(&bytes)
        if let clientRelay = negotiator.clientRelay, PeerClientRelay.isHTTP2Preface(received) {
            return connect(context, to: clientRelay)
        }
        do throws(PeerFault) {
            guard let body = try PeerWire.openEnvelope(&received) else { return }
            var session: PeerSession?
            let outcome = try negotiator.received(body) { other in
                let newSession = PeerSession(
                    channel: context.channel, kind: other.channel, settings: settings,
                    negotiator: negotiator, closeReason: closeReason)
                session = newSession
                return PeerConnection(other, address: address, session: newSession)
            }
            switch outcome {
            case .open(let connection, let reply):
                guard let session else { preconditionFailure("a connection without a session") }
                startSession(context, to: session, connection, reply)
            case .close(let reply):
                finish()
                close(context, reply)
            }
        } catch {
            negotiator.failed("\(error)")
            finish()
            close(context, negotiator.reply(to: error))
        }
    }

    private func startSession(
        _ context: ChannelHandlerContext, to session: PeerSession, _ connection: PeerConnection,
        _ reply: ByteBuffer?
    ) {
        finish()
        if let reply { context.writeAndFlush(wrapOutboundOut(reply), promise: nil) }
        let pipeline = context.pipeline.syncOperations
        do {
            try pipeline.addHandler(session, position: .after(self))
        } catch {
            // The pipeline is gone; the session sees that its channel is closed.
            closeReason.note("\(error)")
        }
        session.open(connection, rest: received)
        received = ByteBuffer()
        pipeline.removeHandler(self, promise: nil)
    }

    /// Leads a client to where it is served.
    private func connect(_ context: ChannelHandlerContext, to clientRelay: PeerClientRelay) {
        finish()
        negotiator.handshakeEnded()
        clientRelay.connect(context.channel, first: received)
        received = ByteBuffer()
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        end()
        context.fireChannelInactive()
    }

    /// The channel is closed.
    func end() {
        guard !isFinished else { return }
        negotiator.failed(closeReason.text ?? closedText)
        finish()
    }

    private var closedText: String {
        negotiator.isDialed
            ? "the other side closed it during the handshake; check its log, and that the URL's "
                + "scheme matches its --listen-peer-urls"
            : "the other side closed it before its hello was complete"
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        closeReason.note(SystemErrorText.of(error))
        context.close(promise: nil)
    }

    private func close(_ context: ChannelHandlerContext, _ reply: ByteBuffer?) {
        if let reply { context.writeAndFlush(wrapOutboundOut(reply), promise: nil) }
        context.close(promise: nil)
    }

    private func finish() {
        isFinished = true
        timeout?.cancel()
        timeout = nil
    }
}
