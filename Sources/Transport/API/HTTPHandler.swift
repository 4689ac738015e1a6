// HTTPHandler.swift: non-gRPC HTTP requests and responses, for both HTTP/1.1 and HTTP/2.
// Belongs here: value types and callbacks. Never here: routes and bodies (Server).

public import Calls

/// One complete HTTP request.
public struct HTTPRequest: Sendable {
    /// The method in upper case, such as `GET`.
    public var method: String
    /// The path without the query, percent-encoded as it was sent.
    public var path: String
    /// The raw query string, for handlers that must reject malformed encodings.
    public var queryText: String
    /// The headers in their order, names in lower case; HTTP/2's `:authority` is given as `host`.
    public var headers: [(String, String)]
    /// The whole body; its size is bounded by `ConnectionLimits.httpBodyBytesMax`.
    public var body: [UInt8]
    /// The client that sent the request.
    public var peer: PeerInfo

    /// The value of the first header with this lower-case name.
    public func header(_ name: String) -> String? {
        headers.first { $0.0 == name }?.1
    }
}

/// One complete HTTP response; Transport adds `content-length`.
public struct HTTPResponse: Sendable {
    /// The status code.
    public var status: Int
    /// The headers, names in lower case.
    public var headers: [(String, String)]
    /// The body.
    public var body: [UInt8]

    /// Creates a response.
    public init(status: Int, headers: [(String, String)] = [], body: [UInt8] = []) {
        self.status = status
        self.headers = headers
        self.body = body
    }
}

/// Handles the HTTP requests of all connections of one event loop.
///
/// Each request is first offered to `open` for a streamed response, and goes to `handle` if `open` declines. After
/// `open`, an `HTTPStream` may get `received` (WebSocket only), `drained`, `halfClosed` and `stopping`. Its last
/// callback is `closed`, unless the handler has already ended the stream.
public protocol HTTPHandler: AnyObject {
    /// Handles one request; `respond` must be called exactly once, at any time and from any thread.
    func handle(_ request: HTTPRequest, respond: @escaping @Sendable (HTTPResponse) -> Void)
    /// Returns true to respond through `stream`, or false to leave the request to `handle`.
    func open(_ request: HTTPRequest, _ stream: HTTPStream) -> Bool
    /// The response to a request whose body exceeds `ConnectionLimits.httpBodyBytesMax`; `request.body` is not valid.
    func rejection(tooLarge request: HTTPRequest) -> HTTPResponse
    /// Whether a request may be upgraded to a WebSocket, which is then passed to `open`.
    func accepts(webSocket request: HTTPRequest) -> Bool
    /// Delivers one complete WebSocket message.
    func received(_ stream: HTTPStream, _ message: [UInt8])
    /// The client has closed its sending side, but may still read the response.
    ///
    /// Except on a WebSocket, the client may also have disconnected, so an unbounded response must end now.
    func halfClosed(_ stream: HTTPStream)
    /// `bufferedBytes` fell below the low-water mark after having been above the high-water mark.
    func drained(_ stream: HTTPStream)
    /// The listener is draining, so an unbounded response must end now.
    func stopping(_ stream: HTTPStream)
    /// The client or Transport has closed the stream or its connection.
    func closed(_ stream: HTTPStream)
}

extension HTTPHandler {
    /// Declines by default, which leaves the request to `handle`.
    public func open(_ request: HTTPRequest, _ stream: HTTPStream) -> Bool { false }
    /// Returns a plain-text 413 response by default.
    public func rejection(tooLarge request: HTTPRequest) -> HTTPResponse {
        HTTPResponse(
            status: 413, headers: [("content-type", "text/plain; charset=utf-8")],
            body: Array("Request Entity Too Large\n".utf8))
    }
    /// Declines by default.
    public func accepts(webSocket request: HTTPRequest) -> Bool { false }
    /// Does nothing by default.
    public func received(_ stream: HTTPStream, _ message: [UInt8]) {}
    /// Does nothing by default.
    public func halfClosed(_ stream: HTTPStream) {}
    /// Does nothing by default.
    public func drained(_ stream: HTTPStream) {}
    /// Does nothing by default.
    public func stopping(_ stream: HTTPStream) {}
    /// Does nothing by default.
    public func closed(_ stream: HTTPStream) {}
}
