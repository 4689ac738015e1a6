// PeerHandshake.swift: the channel handler for the handshake of a peer connection, on either side.
// Belongs here: waiting for TLS and for the hello, the timeout, and starting the PeerSession.
// Never here: who may connect (PeerAcceptingNegotiator.swift, PeerDialingNegotiator.swift).
// Each handshake has exactly one outcome: the connection is opened, refused, relayed as a client, or fails.
// A host that presents a token never gets beyond the handshake.

import Calls
import NIOCore

/// The part of the handshake that differs between acceptor and dialer; called on the connection's loop.
protocol PeerNegotiator: AnyObject {
    var isDialed: Bool { get }
    /// The relay for a remote side that turns out to be a client; nil if clients are not accepted.
    var clientRelay: PeerClientRelay? { get }
    /// The first message to send; nil if the remote side sends first.
    func opening() -> ByteBuffer?
    /// Checks the completed TLS handshake; returns the reason to reject the connection, or nil to continue.
    func secured(_ event: TLSHandshakeEvent) -> String?
    /// Validates the remote side's hello or hello response.
    func received(
        _ body: ByteBuffer, make: (PeerHandshakeInfo) -> PeerConnection
    ) throws(PeerFault) -> PeerHandshakeOutcome
    /// The response to a malformed hello; nil to close without responding.
    func reply(to fault: PeerFault) -> ByteBuffer?
    /// Called when the connection stops counting as a pending handshake, whatever the outcome.
    func handshakeEnded()
    func opened(_ connection: PeerConnection)
    func closed(_ connection: PeerConnection)
    func failed(_ failure: ConnectionFailure)
}

enum PeerHandshakeOutcome {
    case open(PeerConnection, reply: ByteBuffer?)
    /// The negotiator has already reported the refusal.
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
    private var join: JoinExchange?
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
            self.closeReason.note(
                "\(phase) was not finished within \(limit / 1_000_000) ms", .stalled)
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
        if event.applicationProtocol == "\(JoinWire.applicationProtocol)", !negotiator.isDialed {
            guard let handler = settings.join else {
                finish()
                return context.close(promise: nil)
            }
            join = JoinExchange(handler)
            return
        }
        // This is probably a client; `channelRead` relays it once the HTTP/2 preface arrives.
        if event.applicationProtocol == "h2", event.inspection.fault == nil,
            negotiator.clientRelay != nil
        {
            return
        }
        if let reason = negotiator.secured(event) {
            negotiator.failed(ConnectionFailure(.scheme, description: reason))
            finish()
            context.close(promise: nil)
        } else {
            sendOpening(context)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        guard !isFinished else { return }
        if let join { return join.read(bytes, on: context.channel) }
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
            let isForeign = error == .notAPeer || error == .tlsOnPlain
            negotiator.failed(
                ConnectionFailure(isForeign ? .scheme : .other, description: "\(error)"))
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

    /// Fails an unfinished handshake because the channel has closed.
    func end() {
        guard !isFinished else { return }
        if join == nil {
            negotiator.failed(
                closeReason.failure ?? ConnectionFailure(.scheme, description: closedText))
        }
        finish()
    }

    private var closedText: String {
        negotiator.isDialed
            ? "the other side closed it during the handshake; check its log, and that the URL's "
                + "scheme matches its --listen-peer-urls"
            : "the other side closed it before its hello was complete"
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        closeReason.note(SystemErrorText.of(error), ConnectionFault(socketError: error))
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
