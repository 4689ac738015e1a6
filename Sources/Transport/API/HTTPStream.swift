// HTTPStream.swift: the response to one HTTP request, sent at once or streamed.
// Belongs here: the handler's API and the stream's state. Never here: wire formats (HTTP1/, HTTP2/).
// A stream ends exactly once: by `respond`, `end` or `abort`, or when the client closes it.

/// The response to one HTTP request, or one WebSocket connection.
///
/// A stream is confined to its connection's event loop. Writes after the stream has ended are ignored.
public final class HTTPStream: @unchecked Sendable {
    // Guarded by the connection's event loop.

    /// Whether the stream is a WebSocket, which carries messages in both directions.
    public let isWebSocket: Bool
    /// Whether the stream can still be written to.
    public private(set) var isOpen = true
    /// Whether `begin` was called.
    public private(set) var hasBegun = false
    /// Per-stream state for the handler's own use.
    public var context: AnyObject?

    private var sink: (any HTTPStreamSink)?

    init(sink: any HTTPStreamSink, isWebSocket: Bool) {
        self.sink = sink
        self.isWebSocket = isWebSocket
    }

    /// Bytes passed to `write` that the connection has not sent yet.
    public var bufferedBytes: Int { sink?.bufferedBytes ?? 0 }

    /// Sends a complete response; on a WebSocket, sends the body as one message and closes the connection.
    public func respond(_ response: HTTPResponse) {
        guard isOpen else { return }
        precondition(!hasBegun || isWebSocket, "the response has begun already")
        detach()?.respond(response)
    }

    /// Starts a streamed response by sending its status and headers.
    public func begin(status: Int, headers: [(String, String)]) {
        guard isOpen else { return }
        precondition(!hasBegun, "the response has begun already")
        hasBegun = true
        sink?.begin(HTTPResponse(status: status, headers: headers))
    }

    /// Queues the next part of the body.
    ///
    /// - Parameter endsMessage: whether these bytes complete a WebSocket message.
    public func write(_ bytes: [UInt8], endsMessage: Bool = true) {
        guard isOpen, !bytes.isEmpty else { return }
        precondition(hasBegun || isWebSocket, "the response has not begun")
        sink?.write(bytes, endsMessage: endsMessage)
    }

    /// Ends the response after the queued bytes.
    public func end() {
        guard isOpen else { return }
        precondition(hasBegun || isWebSocket, "the response has not begun")
        detach()?.end()
    }

    /// Aborts the response so that the client can tell that it is incomplete.
    public func abort() {
        detach()?.abort()
    }

    /// Reads no more from a WebSocket client until `resumeReceiving`.
    public func pauseReceiving() { sink?.setReading(false) }

    /// Reads from a WebSocket client again.
    public func resumeReceiving() { sink?.setReading(true) }

    /// Marks the stream as closed, and returns its sink if the stream was open.
    @discardableResult
    func detach() -> (any HTTPStreamSink)? {
        isOpen = false
        defer { sink = nil }
        return sink
    }
}

/// Writes one request's response to the connection; called on the connection's event loop.
protocol HTTPStreamSink: AnyObject {
    var bufferedBytes: Int { get }
    func respond(_ response: HTTPResponse)
    func begin(_ response: HTTPResponse)
    func write(_ bytes: [UInt8], endsMessage: Bool)
    func end()
    func abort()
    func setReading(_ isOn: Bool)
}
