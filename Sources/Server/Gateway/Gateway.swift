// Gateway.swift: the JSON gateway, which converts HTTP requests to protobuf messages for the gRPC services.
// Belongs here: decoding paths, headers, bodies and WebSocket frames. Never here: handlers; a converted message takes
// the same path and passes the same checks as a gRPC message.
// Source: etcd.io/docs, "Why gRPC gateway"; protobuf's JSON mapping; Rules.md G10-G12, A13.

internal import Calls
internal import DequeModule
internal import Etcd
internal import Member
internal import Services
internal import Transport

/// Serves the gateway's paths on one event loop.
final class Gateway {
    private let calls: CallRunner
    private let environment: any LoopEnvironment
    private let messageBytesMax: Int
    private let context: ServiceContext

    /// - Parameter messageBytesMax: the maximum size of a request as protobuf, the same limit as for gRPC.
    init(calls: CallRunner, context: ServiceContext, messageBytesMax: Int) {
        self.calls = calls
        self.context = context
        environment = context.environment
        self.messageBytesMax = messageBytesMax
    }

    /// Serves a request for one of the gateway's paths.
    ///
    /// - Parameters:
    ///   - headers: added to every response on this port.
    ///   - acceptsCookie: whether `--cors` explicitly lists the request's origin.
    func open(
        _ request: HTTPRequest, _ stream: HTTPStream, headers: [(String, String)],
        acceptsCookie: Bool
    ) {
        func refuse(_ status: RPCStatus) { stream.respond(Self.refusal(status, headers)) }
        guard let route = GatewayRoutes.route(request.path) else {
            return refuse(RPCStatus(.notFound, "Not Found"))
        }
        guard stream.isWebSocket || request.method == "POST" else {
            return refuse(RPCStatus(.unimplemented, "Method Not Allowed"))
        }
        guard let method = Method.byPath[route.path] else {
            return refuse(RPCStatus(.unimplemented, "\(route.path) is not part of this version"))
        }
        let timeout = request.header("grpc-timeout")
        guard let nanoseconds = timeout.map({ Timeout.parse($0) }) ?? .max else {
            return refuse(
                RPCStatus(.invalidArgument, "invalid grpc-timeout: \(timeout ?? "")"))
        }
        let metadata = Self.metadata(
            request, isWebSocket: stream.isWebSocket, acceptsCookie: acceptsCookie)
        let call = GatewayCall(
            stream, method: method, route: route, peer: request.peer,
            credentials: Credentials(
                of: request.peer, token: metadata.token ?? metadata.authorization),
            headers: headers, now: environment.nowNanoseconds)
        let session = GatewaySession(call: call)
        stream.context = session
        call.resumed = { [weak self, weak session] in
            guard let self, let session else { return }
            self.advanceLater(session)
        }
        call.traffic = calls.traffic
        call.sent = { [calls] in calls.countStreamMessage(of: method) }
        call.finished = { [calls, unowned call] code in calls.finished(call, method, code) }
        calls.start(call, method, metadata: metadata)
        if timeout != nil { setTimeout(session, nanoseconds: nanoseconds) }
        guard call.isOpen, !stream.isWebSocket else { return }
        session.add(request.body)
        session.isComplete = true
        advance(session)
    }

    /// The response to a request whose body exceeds the size limit.
    func tooLargeResponse(headers: [(String, String)]) -> HTTPResponse {
        let text = "grpc: received message larger than max (\(messageBytesMax))"
        return Self.refusal(RPCStatus(.resourceExhausted, text), headers)
    }

    private static func refusal(
        _ status: RPCStatus, _ headers: [(String, String)]
    ) -> HTTPResponse {
        HTTPResponse(
            status: GatewayStatus.http(status.code),
            headers: [("content-type", "application/json")] + headers,
            body: GatewayStatus.body(status))
    }

    // MARK: transport events

    /// Handles a WebSocket message.
    func received(_ stream: HTTPStream, _ message: [UInt8]) {
        guard let session = stream.context as? GatewaySession else { return }
        session.add(message)
        // If delivery is already scheduled, let other connections run first.
        if !session.isScheduled { advance(session) }
        charge(session)
        if session.waitingBytes > Gateway.waitingBytesMax { session.call.isThrottled = true }
    }

    func halfClosed(_ stream: HTTPStream) {
        guard let session = stream.context as? GatewaySession else { return }
        guard stream.isWebSocket else {
            // Cancel only calls that could run forever. A keepalive stream cannot, because it ends with the last
            // request in the body. etcd cancels all calls here, even those that are about to complete.
            let method = session.call.method
            guard method.isLongLived, method != .leaseKeepAlive else {
                // The client may be gone, so limit how long its request can hold up other clients.
                return setTimeout(session, milliseconds: Self.halfClosedMillisecondsMax)
            }
            return end(session.call, RPCStatus(.cancelled, "context canceled"))
        }
        session.isComplete = true
        advance(session)
    }

    func drained(_ stream: HTTPStream) {
        guard let session = stream.context as? GatewaySession else { return }
        calls.drained(session.call.work)
        advanceLater(session)
    }

    func stopping(_ stream: HTTPStream) {
        guard let session = stream.context as? GatewaySession, session.call.method.isLongLived
        else {
            return
        }
        end(session.call, EtcdError.stopped.status)
    }

    func closed(_ stream: HTTPStream) {
        guard let session = stream.context as? GatewaySession else { return }
        stream.context = nil
        calls.canceled(session.call.work)
        session.call.abandon()
    }

    // MARK: messages

    /// Delivers messages to the service until the service pauses or the client falls behind in reading.
    private func advance(_ session: GatewaySession) {
        deliverMessages(session)
        charge(session)
        if session.waitingBytes < Gateway.waitingBytesMax / 2 { session.call.isThrottled = false }
    }

    private func charge(_ session: GatewaySession) {
        session.charge = context.charge(request: session.waitingBytes + session.sourceBytes)
    }

    private func deliverMessages(_ session: GatewaySession) {
        let call = session.call
        var left = Gateway.messagesPerTurn
        while call.isOpen, !session.isHalfClosed {
            if call.isPaused || call.bufferedBytes > Gateway.bufferedBytesMax { return }
            guard left > 0 else { return advance(session, by: environment.step) }
            left -= 1
            do throws(JSONError) {
                guard let message = try session.next() else {
                    if session.isComplete { halfClose(session) }
                    return
                }
                receive(session, message)
            } catch {
                end(call, RPCStatus(.invalidArgument, "\(error)"))
            }
        }
    }

    private func receive(_ session: GatewaySession, _ message: [UInt8]) {
        let call = session.call
        guard message.count <= messageBytesMax else {
            let text =
                "grpc: received message larger than max (\(message.count) vs. \(messageBytesMax))"
            return end(call, RPCStatus(.resourceExhausted, text))
        }
        call.count(received: message.count)
        calls.receive(call, call.method, message)
        if call.method.kind != .bidi { halfClose(session) }
    }

    private func halfClose(_ session: GatewaySession) {
        session.isHalfClosed = true
        let call = session.call
        // An HTTP body is complete from the start, so a watch ignores the half-close and stays open, as in etcd.
        guard call.isOpen, call.method.kind != .unary, call.method != .watch else { return }
        calls.halfClosed(call.work)
    }

    private func advanceLater(_ session: GatewaySession) {
        advance(session, by: environment.later)
    }

    private func advance(
        _ session: GatewaySession, by schedule: (@escaping () -> Void) -> Void
    ) {
        guard !session.isScheduled else { return }
        session.isScheduled = true
        schedule { [self] in
            session.isScheduled = false
            advance(session)
        }
    }

    private func setTimeout(_ session: GatewaySession, nanoseconds: UInt64) {
        let milliseconds = nanoseconds / 1_000_000 + (nanoseconds % 1_000_000 == 0 ? 0 : 1)
        session.call.expires = environment.now.advanced(milliseconds: milliseconds)
        setTimeout(session, milliseconds: milliseconds)
    }

    /// Fails the call after a delay, using short timers because a timer is not canceled when its call finishes.
    private func setTimeout(_ session: GatewaySession, milliseconds: UInt64) {
        let step = min(milliseconds, Self.timerMillisecondsMax)
        environment.after(milliseconds: step) { [weak self, weak session] in
            guard let self, let session, session.call.isOpen else { return }
            guard milliseconds == step else {
                return self.setTimeout(session, milliseconds: milliseconds - step)
            }
            self.end(session.call, EtcdError.contextDeadlineExceeded.status)
        }
    }

    /// Finishes a call from the gateway's side, and cancels the service's work on it.
    private func end(_ call: GatewayCall, _ status: RPCStatus) {
        let work = call.work
        call.finish(status)
        calls.canceled(work)
    }

    /// Builds gRPC metadata from the `Authorization` and `Grpc-Metadata-NAME` headers.
    static func metadata(
        _ request: HTTPRequest, isWebSocket: Bool, acceptsCookie: Bool
    ) -> CallMetadata {
        func value(_ name: String) -> String? { request.header("grpc-metadata-" + name) }
        var metadata = CallMetadata()
        metadata.token = value("token")
        metadata.authorization =
            (isWebSocket ? browserToken(request, acceptsCookie: acceptsCookie) : nil)
            ?? request.header("authorization") ?? value("authorization")
        metadata.hasLeader = value("hasleader") == "true"
        metadata.clientAPIVersion = value("client-api-version")
        return metadata
    }

    /// Returns the token from the cookie `token` or from `Sec-WebSocket-Protocol: Bearer, TOKEN`.
    ///
    /// Browsers cannot set other headers on a WebSocket. They send the cookie on behalf of any site that the user
    /// visits, so the cookie is accepted only from origins that the operator has listed.
    private static func browserToken(_ request: HTTPRequest, acceptsCookie: Bool) -> String? {
        let cookies = acceptsCookie ? request.header("cookie") : nil
        for cookie in (cookies ?? "").split(separator: ";") {
            let pair = cookie.drop { $0 == " " }
            if pair.hasPrefix("token=") { return String(pair.dropFirst("token=".count)) }
        }
        guard let wanted = request.header("sec-websocket-protocol"), wanted.hasPrefix("Bearer,")
        else { return nil }
        return String(wanted.dropFirst("Bearer,".count).drop { $0 == " " })
    }

    private static let timerMillisecondsMax: UInt64 = 5_000
    /// How long a call may keep running after its client has half-closed the connection.
    private static let halfClosedMillisecondsMax: UInt64 = 10_000
    /// Maximum messages that one call delivers before yielding to other calls on the event loop.
    private static let messagesPerTurn = 64
    /// A call's messages are not delivered while more than this many response bytes are unsent.
    private static let bufferedBytesMax = 1 << 20
    /// Reading from a WebSocket pauses while more than this many bytes wait for the service.
    private static let waitingBytesMax = 1 << 20
}

/// The messages of one call that have been received but not yet delivered to the service.
private final class GatewaySession {
    let call: GatewayCall
    /// Whether the client has sent its last message.
    var isComplete = false
    /// Whether the last message has been delivered to the service.
    var isHalfClosed = false
    var isScheduled = false
    var charge: MemoryCharge?
    private(set) var waitingBytes = 0
    private(set) var sourceBytes = 0
    private var waiting = Deque<[UInt8]>()
    private var source: MessageFromJSON?
    private var hasMessage = false

    /// Bytes charged per message in addition to its size, so that empty messages count toward the limit.
    private static let messageCost = 64

    init(call: GatewayCall) {
        self.call = call
    }

    func add(_ bytes: [UInt8]) {
        // Only bidirectional streams accept more than one message.
        guard call.method.kind == .bidi || !hasMessage else { return }
        hasMessage = true
        waiting.append(bytes)
        waitingBytes += bytes.count + Self.messageCost
    }

    /// Returns the next message as protobuf; nil if none is waiting.
    func next() throws(JSONError) -> [UInt8]? {
        while true {
            if source == nil {
                guard !waiting.isEmpty else { return nil }
                let bytes = waiting.removeFirst()
                waitingBytes -= bytes.count + Self.messageCost
                guard call.method.kind == .bidi else {
                    return try MessageFromJSON.single(bytes, call.route.request)
                }
                sourceBytes = bytes.count
                source = MessageFromJSON(bytes)
            }
            if let message = try source?.next(call.route.request) { return message }
            source = nil
            sourceBytes = 0
        }
    }
}
