// HTTP1Pipeline.swift: the handlers of an HTTP/1.1 connection, which may become a WebSocket.
// Belongs here: their order, the handshake. Never here: what is answered.
// Any request may make its connection a WebSocket, for proxies use one for many requests.

internal import Calls
import NIOCore
import NIOHTTP1
import NIOWebSocket

struct HTTP1Pipeline: Sendable {
    let loop: LoopContext
    let peer: PeerInfo
    let limits: ConnectionLimits

    func install(on channel: any Channel) throws {
        var parserLimits = NIOHTTPDecoderLimitConfiguration()
        parserLimits.maxHeaderListSize = limits.headerListBytesMax
        // What comes behind the request for a WebSocket is its first frame.
        let decoder = HTTPRequestDecoder(
            leftOverBytesStrategy: .forwardBytes, limitConfiguration: parserLimits)
        // Above its bound it fails, and `HTTP1Handler` closes the connection.
        let parser = ByteToMessageHandler(decoder, maximumBufferSize: Limits.unparsedBytesMax)
        let intake = RequestIntake(loop: loop, peer: peer)
        let handler = HTTP1Handler(
            limits: limits, account: account(channel), intake: intake,
            upgrade: HTTPUpgrade(pipeline: self, intake: intake, parser: parser))
        try channel.pipeline.syncOperations.addHandlers([intake, parser, handler])
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        intake.reader = handler
    }

    fileprivate func account(_ channel: any Channel) -> WriteAccount {
        WriteAccount(loop: loop, channel: channel, peer: peer)
    }
}

/// How the connection of one handler becomes a WebSocket.
struct HTTPUpgrade {
    fileprivate let pipeline: HTTP1Pipeline
    fileprivate let intake: RequestIntake
    fileprivate let parser: any RemovableChannelHandler

    /// The headers of the answer to a request for a WebSocket; nil if it is to be answered as any other.
    ///
    /// The handshake is NIO's.
    func headers(for head: HTTPRequestHead, on channel: any Channel) -> HTTPHeaders? {
        guard
            head.headers[canonicalForm: "upgrade"].contains(where: {
                $0.lowercased() == "websocket"
            })
        else { return nil }
        let handshake = NIOWebSocketServerUpgrader(
            shouldUpgrade: { [pipeline] channel, head in
                let request = HTTPRequest(head, peer: pipeline.peer)
                let isWanted = pipeline.loop.http.accepts(webSocket: request)
                return channel.eventLoop.makeSucceededFuture(isWanted ? head.chosenProtocol : nil)
            },
            upgradePipelineHandler: { channel, _ in channel.eventLoop.makeSucceededVoidFuture() })
        var headers: HTTPHeaders?
        // Nothing in it waits: the answer is there at once.
        handshake.buildUpgradeResponse(
            channel: channel, upgradeRequest: head, initialResponseHeaders: [:]
        ).assumeIsolated().whenSuccess { headers = $0 }
        return headers
    }

    /// Exchanges the handlers, once the client has the answer; NIO's would hold a frame without bounds.
    func finish(
        _ request: HTTPRequest, from previous: HTTP1Handler, on channel: any Channel
    ) throws {
        let handler = WebSocketHandler(
            request: request, limits: pipeline.limits, account: pipeline.account(channel))
        let decoder = WebSocketDecoder(
            frameBytesMax: pipeline.limits.httpBodyBytesMax, handler: handler)
        // It says in frames of its own that nothing more comes.
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: false)
        let handlers = channel.pipeline.syncOperations
        handlers.removeHandler(previous, promise: nil)
        try handlers.addHandler(WebSocketFrameEncoder())
        try handlers.addHandler(ByteToMessageHandler(decoder))
        try handlers.addHandler(handler)
        // They pass on what they hold as they go.
        handlers.removeHandler(intake, promise: nil)
        handlers.removeHandler(parser, promise: nil)
    }
}

extension HTTPRequestHead {
    /// The answer to a page that names its token as a protocol: `Sec-WebSocket-Protocol: Bearer, TOKEN`.
    ///
    /// Browsers give up a connection for which none of the protocols is chosen that they named.
    fileprivate var chosenProtocol: HTTPHeaders {
        let first = headers["sec-websocket-protocol"].first?.prefix { $0 != "," }
        return first == "Bearer" ? ["Sec-WebSocket-Protocol": "Bearer"] : [:]
    }
}
