// GatewayCall.swift: adapts a JSON gateway call to the call interface that the services use.
// Belongs here: encoding responses as JSON, and finishing the call. Never here: requests (Gateway.swift), services.
// Source: the gateway of etcd 3.5.16: one object for a unary call, a line {"result":...} for each message of a stream,
// and {"error":...} as the last line of a failed stream.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Storage
internal import Transport

/// One call over HTTP; confined to its event loop.
final class GatewayCall: ClientCall {
    let startNanoseconds: Int64
    let remoteAddress: String
    let certificateCommonName: String?
    /// Excludes the certificate's common name, because an HTTP client may act for many users (A13).
    let credentials: Credentials
    let load: ConnectionLoad?
    var expires: Tick?
    var user: String?
    var lastMessage: [UInt8] = []
    var charge: MemoryCharge?
    private(set) var receivedBytes = 0
    private(set) var sentBytes = 0
    private(set) var finalStatus: RPCStatus?
    let method: Method
    let route: GatewayRoute
    /// The service's state for this call.
    var work = CallWork.none
    /// Counters for the bytes of the call's messages, as Transport has for gRPC.
    var traffic: (received: Counter, sent: Counter)?
    /// Called once, with the call's final status code.
    var finished: ((GRPCCode) -> Void)?
    /// Called for each message of a stream.
    var sent: (() -> Void)?
    /// Called when the service resumes receiving.
    var resumed: (() -> Void)?
    private(set) var isOpen = true
    /// Whether the service has paused receiving.
    private(set) var isPaused = false {
        didSet { if isPaused != oldValue { updateReading() } }
    }
    /// Whether the gateway has paused reading because too many messages are queued.
    var isThrottled = false {
        didSet { if isThrottled != oldValue { updateReading() } }
    }

    private let stream: HTTPStream
    private let headers: [(String, String)]
    /// The response of a unary call, held until the call finishes.
    private var response: [UInt8] = []
    /// The converter for a message that the service is sending in parts.
    private var parts: MessageToJSON?
    private var partBytesLeft = 0

    /// - Parameters:
    ///   - headers: added to every response on this port.
    ///   - now: monotonic time in nanoseconds.
    init(
        _ stream: HTTPStream, method: Method, route: GatewayRoute, peer: PeerInfo,
        credentials: Credentials, headers: [(String, String)], now: Int64
    ) {
        startNanoseconds = now
        remoteAddress = peer.address
        certificateCommonName = peer.certificateCommonName
        self.credentials = credentials
        load = peer.load
        self.stream = stream
        self.method = method
        self.route = route
        self.headers = headers
    }

    private var isUnary: Bool { method.kind == .unary }

    var bufferedBytes: Int { stream.bufferedBytes }

    func count(received bytes: Int) {
        receivedBytes += bytes
        traffic?.received.increment(by: UInt64(bytes))
    }

    private func count(sent bytes: Int) {
        sentBytes += bytes
        traffic?.sent.increment(by: UInt64(bytes))
    }

    func send(_ message: consuming [UInt8]) {
        guard isOpen else { return }
        count(sent: message.count)
        var text: [UInt8] = []
        text.reserveCapacity(message.count * 3 / 2 + 64)
        if !isUnary { text.append(contentsOf: #"{"result":"#.utf8) }
        do throws(WireError) {
            try MessageToJSON.convert(message, route.response, into: &text)
        } catch {
            return finish(Self.encodingFailure(error))
        }
        if isUnary {
            response = text
        } else {
            text.append(contentsOf: "}\n".utf8)
            sent?()
            begin()
            stream.write(stream.isWebSocket ? Array(text.dropLast()) : text)
        }
    }

    // A large response is streamed as it is read from the store, so a later error has to abort the connection.
    func beginMessage(length: Int) {
        guard isOpen else { return }
        parts = MessageToJSON(route.response)
        partBytesLeft = length
        begin()
        if !isUnary { stream.write(Array(#"{"result":"#.utf8), endsMessage: false) }
    }

    func sendPart(_ bytes: consuming [UInt8]) {
        guard isOpen else { return }
        count(sent: bytes.count)
        partBytesLeft -= bytes.count
        // For a unary call, `conclude` completes the message.
        let isLast = partBytesLeft == 0 && !isUnary
        var text: [UInt8] = []
        do throws(WireError) {
            try parts?.add(bytes, to: &text)
            if isLast { try parts?.finish(&text) }
        } catch {
            return finish(Self.encodingFailure(error))
        }
        if isLast {
            parts = nil
            text.append(contentsOf: (stream.isWebSocket ? "}" : "}\n").utf8)
            sent?()
        }
        stream.write(text, endsMessage: isLast)
    }

    private static func encodingFailure(_ error: WireError) -> RPCStatus {
        RPCStatus(.internal, "the response cannot be encoded as JSON: \(error)")
    }

    func finish(_ status: RPCStatus) {
        guard isOpen else { return }
        isOpen = false
        finalStatus = status
        conclude(status)
        stream.context = nil
        work = .none
        finished?(status.code)
        finished = nil
        sent = nil
        resumed = nil
    }

    private func conclude(_ status: RPCStatus) {
        guard status.code == .ok else { return fail(status) }
        guard isUnary else {
            begin()
            return stream.end()
        }
        guard parts != nil else { return respond(200, exchange(&response, with: [])) }
        var text: [UInt8] = []
        do throws(WireError) {
            try parts?.finish(&text)
        } catch {
            return stream.abort()
        }
        stream.write(text)
        stream.end()
    }

    private func fail(_ status: RPCStatus) {
        if parts != nil { return stream.abort() }
        guard !isUnary else {
            return respond(GatewayStatus.http(status.code), GatewayStatus.body(status))
        }
        let line = GatewayStatus.line(status)
        guard stream.hasBegun || stream.isWebSocket else {
            return respond(GatewayStatus.http(status.code), line)
        }
        stream.write(stream.isWebSocket ? Array(line.dropLast()) : line)
        stream.end()
    }

    private func respond(_ status: Int, _ body: [UInt8]) {
        stream.respond(
            HTTPResponse(status: status, headers: Self.headers(headers), body: body))
    }

    private func begin() {
        guard !stream.hasBegun, !stream.isWebSocket else { return }
        stream.begin(status: 200, headers: Self.headers(headers))
    }

    /// Returns the gateway's own response headers, followed by `others`.
    static func headers(_ others: [(String, String)]) -> [(String, String)] {
        [
            ("content-type", "application/json"),
            ("grpc-metadata-content-type", "application/grpc"),
        ] + others
    }

    /// Cancels the call without a response, because the client has disconnected.
    func abandon() {
        guard isOpen else { return }
        isOpen = false
        work = .none
        sent = nil
        resumed = nil
        finished?(.cancelled)
        finished = nil
    }

    private func updateReading() {
        if isPaused || isThrottled { stream.pauseReceiving() } else { stream.resumeReceiving() }
    }

    func pauseReceiving() { isPaused = true }

    func resumeReceiving() {
        guard isPaused else { return }
        isPaused = false
        resumed?()
    }
}
