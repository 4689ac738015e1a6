// PeerSession.swift: the life of one connection after its hello, as a channel handler.
// Belongs here: frames in, frames out, pings, the end. Never here: the hello (PeerHandshake.swift).
// Frames out wait in the outbox until the loop wakes; then they are joined into buffers of about
// 1 MiB and written while the socket takes them, with one flush for all that fits.
// Silence is counted in pings, so that a loop which stalled for long does not take the silence
// for the other side's.

import Calls
import DequeModule
import NIOCore

// Guarded by the connection's event loop.
final class PeerSession: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let eventLoop: any EventLoop
    let outbox: PeerOutbox
    let frameBytesMax: Int

    private let nioChannel: any Channel
    private let settings: PeerSettings
    /// Nil after the end: whoever dialed may be keeping the connection, and the greeter keeps them.
    private var negotiator: (any PeerNegotiator)?
    private let closeReason: PeerCloseReason
    private var decoder: PeerFrameDecoder
    /// Nil before the hello and after the end.
    private var connection: PeerConnection?
    private var context: ChannelHandlerContext?

    /// Frames taken from the outbox and not written yet.
    private var sending = Deque<PeerOutgoing>()
    /// The most of them since there were none.
    private var sendingMax = 0
    private var isWriting = false
    private var hasSent = false
    private var hasReceived = false
    private var missedPings = 0
    /// When a ping was last sent, or found needless.
    private var lastPing = NIODeadline.uptimeNanoseconds(0)
    private var timer: RepeatedTask?
    private var isPaused = false
    private var isDelivering = false
    private var isOpening = false

    init(
        channel: any Channel, kind: PeerChannel, settings: PeerSettings,
        negotiator: any PeerNegotiator, closeReason: PeerCloseReason
    ) {
        nioChannel = channel
        eventLoop = channel.eventLoop
        outbox = PeerOutbox(bytesMax: settings.limits.queueBytesMax[kind])
        frameBytesMax = settings.limits.frameBytesMax[kind]
        decoder = PeerFrameDecoder(frameBytesMax: frameBytesMax)
        self.settings = settings
        self.negotiator = negotiator
        self.closeReason = closeReason
    }

    /// Begins with what was read behind the hello.
    ///
    /// The channel may be closed already, or be closed by what is called here: the end is told only
    /// after the beginning.
    func open(_ connection: PeerConnection, rest: ByteBuffer) {
        self.connection = connection
        // All connections of a loop tick at the same moments: one wake-up serves them all.
        let interval = settings.limits.pingNanoseconds
        let now = Int64(clamping: eventLoop.now.uptimeNanoseconds)
        timer = eventLoop.scheduleRepeatedTask(
            initialDelay: .nanoseconds(2 * interval - now % interval),
            delay: .nanoseconds(interval)
        ) { _ in
            self.tick()
        }
        isOpening = true
        negotiator?.opened(connection)
        settings.report(
            .connected(
                member: connection.member, channel: connection.channel,
                address: connection.address, isDialed: connection.isDialed))
        settings.handler.peerConnected(connection)
        isOpening = false
        decoder.append(rest)
        deliver()
        if !nioChannel.isActive { finish() }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        // What was read before the end is delivered even to a handler that paused.
        isPaused = false
        deliver()
        finish()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        close(reason: SystemErrorText.of(error))
    }

    // MARK: Receiving

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        hasReceived = true
        decoder.append(unwrapInboundIn(data))
        deliver()
    }

    private func deliver() {
        // A handler that resumes reading inside `peerReceived` is already being served.
        guard !isDelivering, !isOpening else { return }
        isDelivering = true
        defer { isDelivering = false }
        do throws(PeerFault) {
            while let connection, !isPaused, closeReason.text == nil, let frame = try decoder.next() {
                guard frame.kind != PeerWire.pingKind else { continue }
                settings.handler.peerReceived(
                    connection, kind: frame.kind, payload: frame.payload)
            }
        } catch {
            close(reason: "\(error)")
        }
    }

    func pause() {
        guard connection != nil, !isPaused else { return }
        isPaused = true
        setAutoRead(false)
    }

    func resume() {
        guard connection != nil, isPaused else { return }
        isPaused = false
        missedPings = 0
        deliver()
        if !isPaused { setAutoRead(true) }
    }

    private func setAutoRead(_ isOn: Bool) {
        // On a channel that is closing this fails, and means nothing any more.
        nioChannel.setOption(.autoRead, value: isOn).whenFailure { _ in }
    }

    // MARK: Sending

    /// Frames were put into the outbox.
    func wake() {
        sending.append(contentsOf: outbox.take())
        sendingMax = max(sendingMax, sending.count)
        write()
    }

    /// Writes what waits from the midst of a task that keeps the loop from its ticks, and pings in their place.
    func flush() {
        wake()
        // Twice as often as by ticks: those of the other side fall anywhere between.
        let sincePing = (eventLoop.now - lastPing).nanoseconds
        if sincePing >= settings.limits.pingNanoseconds / 2 { ping() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { write() }
        context.fireChannelWritabilityChanged()
    }

    private func write() {
        // Flushing may make the channel writable again and so lead back here.
        guard !isWriting, let context, connection != nil else { return }
        isWriting = true
        var isDrained = false
        var bytesLeft = PeerBounds.writeBytesPerTurn
        while !sending.isEmpty, bytesLeft > 0, context.channel.isWritable {
            var count = 0
            var end = 0
            while end < sending.count, end == 0 || count < PeerBounds.writeBytes {
                count += PeerFrameEncoder.count(sending[end])
                end += 1
            }
            var buffer = context.channel.allocator.buffer(capacity: count)
            for frame in sending.prefix(end) { PeerFrameEncoder.write(frame, to: &buffer) }
            sending.removeFirst(end)
            hasSent = true
            bytesLeft -= count
            context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
            if outbox.release(bytes: count) { isDrained = true }
        }
        if sending.isEmpty {
            // A queue keeps its room: that of a member that had stalled is not needed again.
            if sendingMax > 1_024 { sending = [] }
            sendingMax = 0
        }
        isWriting = false
        // The loop's other connections have their turn; an unwritable channel calls back itself.
        if !sending.isEmpty, context.channel.isWritable {
            eventLoop.execute { self.write() }
        }
        if isDrained, let connection { settings.handler.peerDrained(connection) }
    }

    // MARK: Pings

    private func tick() {
        guard context != nil else { return }
        if hasReceived || isPaused {
            missedPings = 0
        } else {
            missedPings += 1
        }
        hasReceived = false
        guard missedPings < settings.limits.missedPingsMax else {
            let milliseconds = settings.limits.pingNanoseconds * Int64(missedPings) / 1_000_000
            close(
                reason: "nothing received for \(milliseconds) ms: its host or the network is down")
            return
        }
        ping()
    }

    /// Sends a ping, unless anything was sent since this was called last.
    private func ping() {
        lastPing = eventLoop.now
        defer { hasSent = false }
        // A socket that takes nothing has enough to say already.
        guard !hasSent, connection != nil, let context, context.channel.isWritable else { return }
        var frame = context.channel.allocator.buffer(capacity: PeerWire.frameHeaderBytes + 1)
        PeerFrameEncoder.write((PeerWire.pingKind, []), to: &frame)
        context.writeAndFlush(wrapOutboundOut(frame), promise: nil)
    }

    // MARK: The end

    /// Closes the connection; the first reason given is the one reported.
    ///
    /// The channel is closed in a task of its own, so that a handler which closes is not told of
    /// the end before it has returned.
    func close(reason: String) {
        guard connection != nil else { return }
        closeReason.note(reason)
        outbox.close()
        eventLoop.execute { self.nioChannel.close(promise: nil) }
    }

    /// The system's `linger`, on and of no time, with which TCP ends a connection by a reset.
    private static let noLinger = SIMD2<CInt>(1, 0)

    /// Writes what waits, and breaks the connection: whoever hears this side learns of that without an answer.
    ///
    /// An end in good order is sent behind all that was not acknowledged, and so perhaps never.
    func reset(reason: String) {
        guard connection != nil else { return }
        wake()
        closeReason.note(reason)
        outbox.close()
        eventLoop.execute {
            guard let socket = self.nioChannel as? any SocketOptionProvider else {
                return self.nioChannel.close(promise: nil)
            }
            socket.unsafeSetSocketOption(level: .socket, name: .so_linger, value: Self.noLinger)
                .whenComplete { _ in self.nioChannel.close(promise: nil) }
        }
    }

    private func finish() {
        guard !isOpening, let connection else { return }
        self.connection = nil
        timer?.cancel()
        timer = nil
        outbox.close()
        sending = []
        negotiator?.closed(connection)
        negotiator = nil
        settings.handler.peerClosed(connection)
        let defaultReason =
            decoder.isInsideFrame
            ? "the other side closed it in the middle of a frame" : "the other side closed it"
        settings.report(
            .lost(
                member: connection.member, channel: connection.channel,
                address: connection.address, reason: closeReason.text ?? defaultReason))
        decoder = PeerFrameDecoder(frameBytesMax: frameBytesMax)
    }
}

/// Why a connection ends, told by whichever of its handlers knows first; confined to its loop.
final class PeerCloseReason {
    private(set) var text: String?

    func note(_ reason: String) {
        if text == nil { text = reason }
    }
}
