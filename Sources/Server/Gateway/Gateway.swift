// Gateway.swift: JSON over HTTP in front of the gRPC services: requests into their wire form.
// Belongs here: paths, headers, bodies and frames into messages. Never here: handlers: a message goes
// where the same message of gRPC goes, and meets the same checks.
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
    private let context: Services.LoopContext

    /// - Parameter messageBytesMax: the greatest request in its wire form, as for gRPC.
    init(calls: CallRunner, context: Services.LoopContext, messageBytesMax: Int) {
        self.calls = calls
        (self.context, environment) = (context, context.environment)
        self.messageBytesMax = messageBytesMax
    }

    /// Serves a request, whose path is the gateway's.
    ///
    /// - Parameters:
    ///   - headers: what every answer on this port carries.
    ///   - acceptsCookie: whether `--cors` names the page's origin.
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
            credentials: Credentials(token: metadata.token ?? metadata.authorization),
            headers: headers, now: environment.nowNanoseconds)
        let session = GatewaySession(call: call)
        stream.context = session
        call.resumed = { [weak self, weak session] in
            guard let self, let session else { return }
            self.advanceLater(session)
        }
        call.traffic = calls.traffic
        call.sent = { [calls] in calls.sent(method) }
        call.finished = { [calls, unowned call] code in calls.finished(call, method, code) }
        calls.start(call, method, metadata: metadata)
        if timeout != nil { setTimeout(session, nanoseconds: nanoseconds) }
        guard call.isOpen, !stream.isWebSocket else { return }
        session.add(request.body)
        session.isComplete = true
        advance(session)
    }

    /// The answer to a request whose body is larger than that of any message.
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

    // MARK: what the transport tells

    /// A message came over a WebSocket.
    func received(_ stream: HTTPStream, _ message: [UInt8]) {
        guard let session = stream.context as? GatewaySession else { return }
        session.add(message)
        // Else the other connections have their turn first.
        if !session.isScheduled { advance(session) }
        charge(session)
        if session.waitingBytes > Gateway.waitingBytesMax { session.call.isThrottled = true }
    }

    func halfClosed(_ stream: HTTPStream) {
        guard let session = stream.context as? GatewaySession else { return }
        guard stream.isWebSocket else {
            // The keepalives of a body have an end. etcd ends all calls, also those that will soon be answered.
            let method = session.call.method
            guard method.isLongLived, method != .leaseKeepAlive else {
                // The client may be gone: nobody else should wait for long behind what it has asked.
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
        guard let session = stream.context as? GatewaySession, session.call.method.isLongLived else {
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

    /// Hands messages to the service until it, or the client, has to catch up.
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
        // A body is complete from the start: a watch stays open whatever it cancels, as in etcd.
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

    /// Ends the call when its time is over.
    private func setTimeout(_ session: GatewaySession, nanoseconds: UInt64) {
        let milliseconds = nanoseconds / 1_000_000 + (nanoseconds % 1_000_000 == 0 ? 0 : 1)
        session.call.expires = environment.now.advanced(milliseconds: milliseconds)
        setTimeout(session, milliseconds: milliseconds)
    }

    /// A timer stays when its call has ended: so none lasts long.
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

    /// Ends a call by the gateway's own decision; the service is told.
    private func end(_ call: GatewayCall, _ status: RPCStatus) {
        let work = call.work
        call.finish(status)
        calls.canceled(work)
    }

    /// The metadata that gRPC would carry: `Authorization` as it is, and `Grpc-Metadata-NAME`.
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

    /// What a page logs in with, for browsers let it set no header with a WebSocket: the cookie `token`, or
    /// `Sec-WebSocket-Protocol: Bearer, TOKEN`.
    ///
    /// A browser sends the cookie for every page that its user visits, whoever made that: so it counts only for those
    /// that the operator has named.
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
    /// How long a client that sends no more waits for its answer.
    private static let halfClosedMillisecondsMax: UInt64 = 10_000
    /// Messages handed over before other calls of the loop have their turn.
    private static let messagesPerTurn = 64
    /// Unsent bytes of a call above which no more of its messages are taken.
    private static let bufferedBytesMax = 1 << 20
    /// Bytes of messages over a WebSocket that may wait for the service.
    private static let waitingBytesMax = 1 << 20
}

/// The messages of one call that have come and not been handed over.
private final class GatewaySession {
    let call: GatewayCall
    /// Whether nothing more will come.
    var isComplete = false
    /// Whether the service knows that.
    var isHalfClosed = false
    var isScheduled = false
    var charge: MemoryCharge?
    private(set) var waitingBytes = 0
    private(set) var sourceBytes = 0
    private var waiting = Deque<[UInt8]>()
    private var source: MessageFromJSON?
    private var hasMessage = false

    /// What a message costs besides its bytes: empty ones must not be free.
    private static let messageCost = 64

    init(call: GatewayCall) {
        self.call = call
    }

    func add(_ bytes: [UInt8]) {
        // Only streams have more than one.
        guard call.method.kind == .bidi || !hasMessage else { return }
        hasMessage = true
        waiting.append(bytes)
        waitingBytes += bytes.count + Self.messageCost
    }

    /// The next message in its wire form; nil if there is none now.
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
