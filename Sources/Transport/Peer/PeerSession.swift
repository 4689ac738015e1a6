// PeerSession.swift: the channel handler of a peer connection after its handshake.
// Belongs here: receiving and sending frames, pings, closing. Never here: the hello (PeerHandshake.swift).
// Outgoing frames wait in the outbox until the loop wakes; they are then coalesced into buffers of about 1 MiB and
// written while the channel is writable.
// The idle timeout counts timer ticks, so that a stall of this loop is not mistaken for an unresponsive peer.

import Calls
import DequeModule
import NIOCore

// Guarded by the connection's event loop.
final class PeerSession: ChannelInboundHandler, NIOScheduledCallbackHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let eventLoop: any EventLoop
    let outbox: PeerOutbox
    let frameBytesMax: Int

    private let nioChannel: any Channel
    private let settings: PeerSettings
    /// Set to nil on close to break a retain cycle: the negotiator retains the dialer, which may retain the connection.
    private var negotiator: (any PeerNegotiator)?
    private let closeReason: PeerCloseReason
    private var decoder: PeerFrameDecoder
    /// Nil before `open` and after the connection has closed.
    private var connection: PeerConnection?
    private var context: ChannelHandlerContext?

    /// Frames taken from the outbox and not written yet.
    private var sending = Deque<PeerOutgoing>()
    /// The peak length of `sending` since it was last empty.
    private var sendingMax = 0
    private var isWriting = false
    private var hasSent = false
    private var hasReceived = false
    /// How often data has arrived.
    private(set) var readCount: UInt64 = 0
    private var missedPings = 0
    /// When a ping was last sent, or skipped because of other traffic.
    private var lastPing = NIODeadline.uptimeNanoseconds(0)
    private var timer: NIOScheduledCallback?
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

    /// Starts the session; `rest` holds the bytes received after the hello.
    ///
    /// Even if the channel is already closed, or a callback closes it, `peerClosed` comes after `peerConnected`.
    func open(_ connection: PeerConnection, rest: ByteBuffer) {
        self.connection = connection
        // Align the timers of all connections, so that one wake-up of the loop serves them all.
        let interval = settings.limits.pingNanoseconds
        let now = Int64(clamping: eventLoop.now.uptimeNanoseconds)
        scheduleTick(inNanoseconds: 2 * interval - now % interval)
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
        // Frames received before the close are delivered even if the handler paused reading.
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
        readCount += 1
        decoder.append(unwrapInboundIn(data))
        deliver()
    }

    private func deliver() {
        // Do not deliver reentrantly from `peerReceived`, or before `peerConnected` has returned.
        guard !isDelivering, !isOpening else { return }
        isDelivering = true
        defer { isDelivering = false }
        do throws(PeerFault) {
            while let connection, !isPaused, closeReason.failure == nil,
                let frame = try decoder.next()
            {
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
        // This fails only on a closing channel, where it no longer matters.
        nioChannel.setOption(.autoRead, value: isOn).whenFailure { _ in }
    }

    // MARK: Sending

    /// Moves newly queued frames from the outbox and writes them.
    func wake() {
        sending.append(contentsOf: outbox.take())
        sendingMax = max(sendingMax, sending.count)
        write()
    }

    /// Writes queued frames, and pings if due, from inside a long task that blocks the ping timer.
    func flush() {
        wake()
        // Ping twice per interval, because the peer's timer is not in phase with these pings.
        let sincePing = (eventLoop.now - lastPing).nanoseconds
        if sincePing >= settings.limits.pingNanoseconds / 2 { ping() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { write() }
        context.fireChannelWritabilityChanged()
    }

    private func write() {
        // Flushing can make the channel writable again, which re-enters this function.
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
            // Free the capacity that the deque grew to while the peer was stalled.
            if sendingMax > 1_024 { sending = [] }
            sendingMax = 0
        }
        isWriting = false
        // Yield to the loop's other connections; an unwritable channel resumes in `channelWritabilityChanged`.
        if !sending.isEmpty, context.channel.isWritable {
            eventLoop.execute { self.write() }
        }
        if isDrained, let connection { settings.handler.peerDrained(connection) }
    }

    // MARK: Pings

    /// A callback allocates none of the futures that make a repeated task cost several times the tick itself.
    private func scheduleTick(inNanoseconds delay: Int64) {
        do {
            timer = try eventLoop.scheduleCallback(in: .nanoseconds(delay), handler: self)
        } catch {
            // The loop is shutting down, and closes this connection.
            timer = nil
        }
    }

    func handleScheduledCallback(eventLoop: some EventLoop) {
        // The loop may have taken this callback before `finish` canceled it.
        guard connection != nil else { return }
        scheduleTick(inNanoseconds: settings.limits.pingNanoseconds)
        tick()
    }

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

    /// Sends a ping, unless a frame was sent since the previous call.
    private func ping() {
        lastPing = eventLoop.now
        defer { hasSent = false }
        // An unwritable channel has pending data, which serves as a ping.
        guard !hasSent, connection != nil, let context, context.channel.isWritable else { return }
        var frame = context.channel.allocator.buffer(capacity: PeerWire.frameHeaderBytes + 1)
        PeerFrameEncoder.write((PeerWire.pingKind, []), to: &frame)
        context.writeAndFlush(wrapOutboundOut(frame), promise: nil)
    }

    // MARK: Closing

    /// Closes the connection; the first reason given is the one reported.
    ///
    /// The channel is closed in a separate task, so that `peerClosed` never runs inside the caller.
    func close(reason: String) {
        guard connection != nil else { return }
        closeReason.note(reason)
        outbox.close()
        eventLoop.execute { self.nioChannel.close(promise: nil) }
    }

    /// An SO_LINGER value (enabled, zero timeout) that makes closing the socket send a TCP reset.
    private static let noLinger = SIMD2<CInt>(1, 0)

    /// Writes queued frames and aborts with a TCP reset, which is sent even if nothing arrives from the peer.
    ///
    /// An orderly FIN would queue behind unacknowledged data, and might never be sent.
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

    /// Closes the connection, and calls `peerClosed` before it returns; not for use inside the handler's callbacks.
    func closeNow(reason: String) {
        reset(reason: reason)
        finish()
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
                address: connection.address,
                reason: closeReason.failure?.description ?? defaultReason))
        decoder = PeerFrameDecoder(frameBytesMax: frameBytesMax)
    }
}

/// The first reason that any of a connection's handlers gives for closing it; confined to its loop.
final class PeerCloseReason {
    private(set) var failure: ConnectionFailure?

    func note(_ reason: String, _ fault: ConnectionFault = .other) {
        if failure == nil { failure = ConnectionFailure(fault, description: reason) }
    }
}
