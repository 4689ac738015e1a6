// RPCCall.swift: one gRPC call, which is one HTTP/2 stream.
// Belongs here: the handler's API and the call's state. Never here: frames (HTTP2/).
// This is the hot path: it allocates one object per call and one array per message.

public import Calls
import NIOCore

/// One gRPC call.
///
/// A call is confined to its connection's event loop, and its methods trap on any other thread. Sending on a canceled
/// call does nothing; sending after `finish` is a programming error and traps.
public final class RPCCall: @unchecked Sendable {
    // Guarded by the connection's event loop, which every entry point checks.

    enum Phase: UInt8 {
        /// The client may send and the server has not finished.
        case open
        /// The final status is set, but output may still be queued.
        case finished
        case closed
    }

    /// The method's index in the server's method table; -1 until it is known.
    public internal(set) var methodIndex = -1
    /// The metadata the services read.
    public internal(set) var metadata = CallMetadata()
    /// The client's deadline, in nanoseconds of the event loop's monotonic clock.
    public internal(set) var deadline: UInt64?
    /// Per-call state for the handler's own use; released when the stream closes.
    public var context: AnyObject?
    /// A message that the handler wants to keep until the call ends.
    public var lastMessage: [UInt8] = []
    /// The memory charge for the request, held until the call is deallocated.
    package var charge: MemoryCharge?
    /// The authenticated user; nil before authentication, or if authentication is disabled.
    public var user: String?
    /// When the call's first bytes arrived, in nanoseconds of the event loop's monotonic clock.
    public let startNanoseconds: Int64
    /// Bytes of messages that came from the client.
    public internal(set) var receivedBytes = 0
    /// Bytes of messages queued for the client.
    public internal(set) var sentBytes = 0

    let connection: HTTP2Connection
    let streamID: Int32
    /// The call's index in `connection.calls`.
    var slot = 0
    var phase = Phase.open
    var kind = RPCKind.unary
    /// Whether the handler's `start` has been called.
    var isStarted = false
    /// Whether the client closed its side.
    var isRemoteClosed = false
    /// Whether the response headers were submitted.
    var hasResponded = false
    /// Whether nghttp2 has deferred the stream's DATA until `HTTP2Connection.resume` is called.
    var isDeferred = false
    var isPaused = false
    var isAboveHighWater = false
    /// Whether the client may get more flow-control window: the call is not paused and its responses are being read.
    var mayReceive: Bool { !isPaused && !isAboveHighWater && pausedInput.isEmpty }
    /// Whether a window update was due but was withheld because `mayReceive` was false.
    var isWindowWithheld = false
    /// Whether Transport ended the call, in which case further output from the handler is ignored.
    var isAbandoned = false
    /// Bytes of the message begun by `beginMessage` that were not sent yet.
    var partBytesLeft = 0 {
        didSet { connection.missingPartBytes += partBytesLeft - oldValue }
    }
    /// Whether the client uses gzip, in which case responses are compressed too.
    var isGzipped = false
    /// When the incoming message began to arrive, for the request timeout.
    var messageStartTime: Int64 = 0
    var unconsumedBytes = 0
    var partialBytes = 0
    /// The memory charged for unusually long headers.
    var headerBytes = 0
    var progress = ClientProgress()
    // Exclusivity checks are disabled for speed; see HTTP2Connection.swift.
    @exclusivity(unchecked) var reader = MessageReader()
    var pausedInput = PausedInput()
    var request: [UInt8]?
    @exclusivity(unchecked) var output = SendQueue()
    var status: RPCStatus?
    /// Set when this is a plain HTTP request.
    var http: HTTPExchange?

    init(connection: HTTP2Connection, streamID: Int32) {
        self.connection = connection
        self.streamID = streamID
        startNanoseconds = connection.lastReadNanoseconds
    }

    /// The call's final status; nil until it is decided.
    public var finalStatus: RPCStatus? { status }

    /// The client that made the call.
    public var peer: PeerInfo { connection.peer }

    /// Whether the call can still send responses.
    public var isOpen: Bool { phase == .open }

    /// Bytes passed to `send` that have not been written to DATA frames yet.
    public var bufferedBytes: Int { output.byteCount }

    /// Queues one message.
    public func send(_ message: consuming [UInt8]) {
        guard canSend() else { return }
        precondition(partBytesLeft == 0, "\(partBytesLeft) bytes of the last message are missing")
        let length = message.count
        connection.queue(self, message, prefix: length)
    }

    /// Begins one message of `length` bytes, which follow by `sendPart`.
    public func beginMessage(length: Int) {
        guard canSend() else { return }
        precondition(partBytesLeft == 0, "\(partBytesLeft) bytes of the last message are missing")
        partBytesLeft = length
        connection.queue(self, [], prefix: length)
    }

    /// Queues the next bytes of the message begun by `beginMessage`.
    public func sendPart(_ bytes: consuming [UInt8]) {
        guard canSend() else { return }
        precondition(
            bytes.count <= partBytesLeft, "\(bytes.count) bytes, but \(partBytesLeft) are left")
        partBytesLeft -= bytes.count
        if !bytes.isEmpty { connection.queue(self, bytes, prefix: nil) }
    }

    /// Ends the call after all queued messages.
    ///
    /// If a message started by `beginMessage` is incomplete, `status` must be an error, and the stream is reset.
    public func finish(_ status: RPCStatus) {
        guard canSend() else { return }
        precondition(partBytesLeft == 0 || status.code != .ok, "a message is incomplete")
        connection.finish(self, status)
    }

    /// Stops delivering the stream's messages and granting flow-control window to the client.
    public func pauseReceiving() {
        connection.loop.eventLoop.preconditionInEventLoop()
        isPaused = true
    }

    /// Resumes message delivery and window updates; no message is delivered before this returns.
    public func resumeReceiving() {
        connection.loop.eventLoop.preconditionInEventLoop()
        guard isPaused else { return }
        isPaused = false
        connection.resumeInput(of: self)
    }

    @inline(__always)
    private func canSend() -> Bool {
        connection.loop.eventLoop.preconditionInEventLoop()
        precondition(phase != .finished || isAbandoned, "the call was finished already")
        return phase == .open
    }
}
