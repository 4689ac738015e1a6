// HTTP1Pipeline.swift: the handlers of an HTTP/1.1 connection, which may become a WebSocket.
// Belongs here: the handler order, the upgrade handshake. Never here: response contents.
// Any request, not only the first, may upgrade to a WebSocket, because proxies reuse connections.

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
        // Forward the bytes after an upgrade request: they are the first WebSocket frames.
        let decoder = HTTPRequestDecoder(
            leftOverBytesStrategy: .forwardBytes, limitConfiguration: parserLimits)
        // If the parser has to buffer more than this, it fails and the connection is closed.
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

/// Upgrades an HTTP/1.1 connection to a WebSocket.
struct HTTPUpgrade {
    fileprivate let pipeline: HTTP1Pipeline
    fileprivate let intake: RequestIntake
    fileprivate let parser: any RemovableChannelHandler

    /// The handshake response headers, built by NIO; nil if the request is not an accepted WebSocket upgrade.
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
        // The future is already complete, so the callback runs synchronously.
        handshake.buildUpgradeResponse(
            channel: channel, upgradeRequest: head, initialResponseHeaders: [:]
        ).assumeIsolated().whenSuccess { headers = $0 }
        return headers
    }

    /// Installs the WebSocket handlers after the handshake is written; NIO's own would not account for partial frames.
    func finish(
        _ request: HTTPRequest, from previous: HTTP1Handler, on channel: any Channel
    ) throws {
        let handler = WebSocketHandler(
            request: request, limits: pipeline.limits, account: pipeline.account(channel))
        let decoder = WebSocketDecoder(
            frameBytesMax: pipeline.limits.httpBodyBytesMax, handler: handler)
        // WebSocket signals the end of input with a close frame, not a half-close.
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: false)
        let handlers = channel.pipeline.syncOperations
        handlers.removeHandler(previous, promise: nil)
        try handlers.addHandler(WebSocketFrameEncoder())
        try handlers.addHandler(ByteToMessageHandler(decoder))
        try handlers.addHandler(handler)
        // On removal, both handlers forward their buffered bytes to the WebSocket decoder.
        handlers.removeHandler(intake, promise: nil)
        handlers.removeHandler(parser, promise: nil)
    }
}

extension HTTPRequestHead {
    /// Selects the subprotocol for a browser that sends its token as `Sec-WebSocket-Protocol: Bearer, TOKEN`.
    ///
    /// Browsers close the connection unless the server selects one of the offered subprotocols.
    fileprivate var chosenProtocol: HTTPHeaders {
        let first = headers["sec-websocket-protocol"].first?.prefix { $0 != "," }
        return first == "Bearer" ? ["Sec-WebSocket-Protocol": "Bearer"] : [:]
    }
}
