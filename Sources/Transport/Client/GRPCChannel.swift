// GRPCChannel.swift: a gRPC client on an event loop, whose calls start and end independently of each other.
// Belongs here: connecting, and passing bytes. Never here: HTTP/2 (GRPCClientSession.swift), retries.

package import Calls
import Glibc
package import NIOCore
import NIOPosix

/// Learns what happens to the calls of a `GRPCChannel`, on its event loop.
package protocol GRPCChannelObserver: AnyObject {
    /// Delivers a response, which ends the call unless that has several.
    func call(_ number: UInt64, received message: [UInt8])
    func call(_ number: UInt64, endedWith status: RPCStatus)
    /// Ends a call that the server certainly has not processed, because the connection is closing.
    func callWasDeclined(_ number: UInt64)
    /// Ends a call whose response exceeds the limit.
    func callWasOversized(_ number: UInt64)
    /// Ends the connection; the outcome of its open calls is unknown.
    func channelFailed(_ reason: String)
}

/// One connection, which takes calls before it is established.
package final class GRPCChannel: ChannelInboundHandler, @unchecked Sendable {
    // @unchecked Sendable: every method must be called on `loop`.
    package typealias InboundIn = ByteBuffer

    /// One request, and how its call proceeds.
    package struct Request: Sendable {
        let path: String
        let message: [UInt8]
        package var token = ""
        package var timeoutMilliseconds: Int?
        package var requiresLeader = false
        /// Whether the request stream stays open until the last response, as etcd's grpc-proxy requires.
        package var keepsSending = false
        package var hasSeveralResponses = false

        package init(path: String, message: [UInt8]) {
            self.path = path
            self.message = message
        }
    }

    private enum State { case connecting, open, closed }

    /// It allows for one lost packet; after that, a new attempt is sooner than the kernel's next.
    private static let connectTimeout = TimeAmount.seconds(2)
    private static let handshakeNanoseconds: Int64 = 10_000_000_000
    private static let unacknowledgedMillisecondsMax: Int32 = 10_000
    private static let resolver = PeerResolver(authority: { _ in nil })

    private let target: ClientTarget
    private let loop: any EventLoop
    private weak var observer: (any GRPCChannelObserver)?
    private var state = State.connecting
    private var session: GRPCClientSession?
    private var channel: (any Channel)?
    private var isFlushDue = false

    package init(to target: ClientTarget, on loop: any EventLoop) {
        self.target = target
        self.loop = loop
    }

    /// Starts to connect; the certificates are read for each connection, so that renewed ones are used.
    ///
    /// - Parameter windowBytes: how much the server may send ahead of this client's reads.
    package func open(
        for observer: any GRPCChannelObserver, windowBytes: Int32, messageBytesMax: Int
    ) {
        self.observer = observer
        do throws(ClientError) {
            session = try GRPCClientSession(
                to: target, windowBytes: windowBytes, messageBytesMax: messageBytesMax)
        } catch {
            return fail("\(error)")
        }
        connect().whenComplete { [self] result in
            do {
                try adopt(try result.get())
            } catch {
                let address = target.port == nil ? target.host : target.authority
                fail("cannot connect to \(address): \(Self.text(of: error))")
            }
        }
    }

    package func send(_ number: UInt64, _ request: Request) {
        guard state != .closed, let session, let observer else { return }
        do throws(ClientError) {
            let call = try session.start(
                request.path, request.message, token: request.token,
                timeoutMilliseconds: request.timeoutMilliseconds,
                requiresLeader: request.requiresLeader, keepsSending: request.keepsSending)
            call.changed = { [unowned self, isStream = request.hasSeveralResponses] in
                report($0, number, isStream: isStream)
            }
        } catch {
            return observer.callWasDeclined(number)
        }
        // The calls of one turn share a write.
        if !exchange(&isFlushDue, with: true) { loop.execute { self.flush() } }
    }

    /// Pauses or resumes reading, which makes the server wait.
    package func setReading(_ isReading: Bool) {
        _ = channel?.setOption(.autoRead, value: isReading)
    }

    /// Resets the connection, and discards what the kernel has not sent yet.
    package func close() {
        state = .closed
        let channel = channel.take()
        channel?.close(promise: nil)
    }

    private func report(_ call: GRPCClientSession.Call, _ number: UInt64, isStream: Bool) {
        guard let observer else { return }
        for message in exchange(&call.messages, with: []) {
            observer.call(number, received: message)
            guard !isStream else { continue }
            call.changed = nil
            session?.finishSending(call)
            return
        }
        guard call.isClosed else { return }
        guard !call.isDeclined else { return observer.callWasDeclined(number) }
        guard !call.isOversized else { return observer.callWasOversized(number) }
        var status =
            isStream ? .ok : RPCStatus(.unavailable, "the call has ended without a response")
        do throws(ClientError) {
            try call.checkStatus()
        } catch .refused(let refusal) {
            status = refusal
        } catch {
            status = RPCStatus(.unavailable, "\(error)")
        }
        observer.call(number, endedWith: status)
    }

    // MARK: the connection

    private func connect() -> EventLoopFuture<any Channel> {
        guard let port = target.port else {
            return ClientBootstrap(group: loop).connect(unixDomainSocketPath: target.host)
        }
        let addresses = loop.makePromise(of: [SocketAddress].self)
        Self.resolver.resolve(target.host, limits: PeerLimits(), for: addresses)
        return addresses.futureResult.flatMap { [loop, target] in
            ClientBootstrap(group: loop).connectTimeout(Self.connectTimeout)
                .resolver(KnownAddresses(loop: loop, addresses: $0))
                .connect(host: target.host, port: port)
        }
    }

    private func adopt(_ channel: any Channel) throws {
        self.channel = channel
        guard state == .connecting else { return close() }
        if target.port != nil {
            TCPKeepalive.client.enable(on: channel)
            // The kernel must not deliver a write long after its sender has given up on it, or has died.
            _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
            _ = channel.setOption(
                .tcpOption(.init(rawValue: TCP_USER_TIMEOUT)),
                value: .init(Self.unacknowledgedMillisecondsMax))
        }
        try channel.pipeline.syncOperations.addHandler(self)
        guard let tls = target.tls else { return begin() }
        let handler = TLSHandler(
            role: .dialing(host: tls.skipsVerification || !tls.checksHost ? nil : target.host),
            buffers: TLSBuffers(), context: try TLSContext(client: tls), peer: target.authority,
            timeoutNanoseconds: Self.handshakeNanoseconds
        ) { [weak self] (event: TransportEvent) in self?.note(failure: "\(event)") }
        try channel.pipeline.syncOperations.addHandler(handler, position: .first)
    }

    private static func text(of error: any Error) -> String {
        switch error {
        case PeerResolverError.timedOut: "DNS does not respond"
        case is PeerResolverError: "the name has no address"
        case ChannelError.connectTimeout: "no response"
        case let error as NIOConnectionError:
            error.connectionErrors.first.map { text(of: $0.error) } ?? "no address"
        default: SystemErrorText.of(error)
        }
    }

    private func begin() {
        guard state == .connecting else { return }
        state = .open
        flush()
    }

    private func flush() {
        isFlushDue = false
        guard state == .open, let channel, let session else { return }
        var buffer = ByteBuffer()
        while let bytes = session.nextOutput() { buffer.writeBytes(bytes) }
        if buffer.readableBytes > 0 { channel.writeAndFlush(buffer, promise: nil) }
    }

    private func note(failure reason: String) {
        if exchange(&state, with: .closed) != .closed { observer?.channelFailed(reason) }
    }

    private func fail(_ reason: String) {
        note(failure: reason)
        close()
    }

    // MARK: ChannelInboundHandler

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is TLSHandshakeEvent { begin() }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard state == .open else { return }
        do {
            try unwrapInboundIn(data).withUnsafeReadableBytes { try session?.receive($0) }
        } catch {
            fail("\(error)")
        }
    }

    package func channelReadComplete(context: ChannelHandlerContext) { flush() }

    package func channelInactive(context: ChannelHandlerContext) {
        fail("the server closed the connection")
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        fail("the connection broke: \(SystemErrorText.of(error))")
    }
}
