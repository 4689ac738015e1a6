// PeerConnection.swift: the server's handle for one connection to another member.
// Belongs here: the public operations. Never here: socket I/O (PeerSession.swift).

public import Calls
public import NIOCore

/// What a successful handshake established about the remote member.
struct PeerHandshakeInfo {
    var channel: PeerChannel
    var member: UInt64
    var version: UInt16
    /// Nil when this side dialed.
    var hello: PeerHello?
    /// The dialer's certificate, if certificates identify individual members.
    var certificate: PeerCertificate?
}

/// A connection to another member, open from `peerConnected` to `peerClosed`.
public final class PeerConnection: Sendable {
    /// What the connection is for.
    public let channel: PeerChannel
    /// The member at the other end; 0 when it has no id yet.
    public let member: UInt64
    /// The protocol version both sides speak, for frames whose contents depend on it.
    public let version: UInt16
    /// The hello that the remote member sent; nil when this side dialed.
    public let hello: PeerHello?
    /// The remote member's certificate; nil when this side dialed, or if certificates do not identify members.
    public let certificate: PeerCertificate?
    /// The remote address: the URL when this side dialed, otherwise the IP address and port.
    public let address: String
    /// Whether this side initiated the connection.
    public let isDialed: Bool
    /// The event loop on which all callbacks for this connection run.
    public let eventLoop: any EventLoop

    private let outbox: PeerOutbox
    private let session: PeerSession
    private let stateBox: NIOLoopBoundBox<AnyObject?>

    init(_ other: PeerHandshakeInfo, address: String, session: PeerSession) {
        channel = other.channel
        member = other.member
        version = other.version
        hello = other.hello
        certificate = other.certificate
        self.address = address
        isDialed = other.hello == nil
        self.session = session
        eventLoop = session.eventLoop
        outbox = session.outbox
        stateBox = .makeEmptyBox(valueType: AnyObject.self, eventLoop: session.eventLoop)
    }

    /// State that the handler attaches to the connection; access it only on `eventLoop`.
    public var state: AnyObject? {
        get { stateBox.value }
        set { stateBox.value = newValue }
    }

    /// Queues all frames in order, or none; returns false if the queue is full or the connection is closed.
    ///
    /// Callable from any thread. Kinds are 1 to 255, and a frame must not exceed the channel's limit. An empty queue
    /// accepts frames of any total size.
    /// - Parameter excess: the number of bytes by which these frames may exceed the queue's limit.
    public func send(_ frames: [(kind: UInt8, payload: [UInt8])], excess: Int = 0) -> Bool {
        for frame in frames {
            precondition(frame.kind != PeerWire.pingKind, "kind 0 is the transport's own")
            precondition(
                frame.payload.count < session.frameBytesMax,
                "a frame of \(frame.payload.count) bytes on \(channel)")
        }
        guard !frames.isEmpty else { return outbox.isOpen }
        switch outbox.put(frames, excess: excess) {
        case .refused: return false
        case .queued: return true
        case .wake:
            eventLoop.execute { [session] in session.wake() }
            return true
        }
    }

    /// Queues one frame; see the other `send`.
    public func send(kind: UInt8, _ payload: [UInt8]) -> Bool {
        send([(kind, payload)])
    }

    /// Writes queued frames now, as far as the socket accepts them, without waiting for the current task to end.
    ///
    /// Call this on the connection's loop during a long task. Repeated calls also send the pings that the blocked
    /// loop's timer cannot, so that the peer does not time out the connection.
    public func flush() {
        eventLoop.preconditionInEventLoop()
        session.flush()
    }

    /// Whether the queue is below its limit; after a refused `send`, `peerDrained` signals free space.
    public var isWritable: Bool { outbox.isWritable }

    /// Whether the connection is open.
    public var isOpen: Bool { outbox.isOpen }

    /// Closes the connection, from any thread; `peerClosed` is called later, never from inside this call.
    ///
    /// Queued frames are lost, so the side that receives the last frame of an exchange should be the one to close. When
    /// this is called on the connection's loop, no further frame is delivered.
    public func close() {
        close(reason: "this side closed it")
    }

    func close(reason: String) {
        outbox.close()
        onLoop { $0.close(reason: reason) }
    }

    /// Closes the connection because a newer one is open; call this on the connection's loop.
    func closeAsReplaced() {
        session.closeNow(reason: "nothing arrived on it, and a new connection replaced it")
    }

    /// How often data has arrived; read this only on the connection's loop.
    var readCount: UInt64 { session.readCount }

    /// Writes as many queued frames as the socket accepts, then aborts with a TCP reset; callable from any thread.
    ///
    /// Unlike an orderly close, the reset does not wait behind data that the other side has not acknowledged.
    /// `peerClosed` is called as after `close`.
    public func reset() {
        onLoop { $0.reset(reason: "this side reset it") }
    }

    /// Stops reading until `resumeReading`, which applies backpressure to the sender; callable from any thread.
    ///
    /// Frames already read are delivered when reading resumes or the connection closes. An unresponsive peer is not
    /// detected while reading is paused.
    public func pauseReading() {
        onLoop { $0.pause() }
    }

    /// Resumes reading, from any thread; buffered frames are delivered later, never from inside this call.
    public func resumeReading() {
        eventLoop.execute { [session] in session.resume() }
    }

    private func onLoop(_ body: @escaping @Sendable (PeerSession) -> Void) {
        if eventLoop.inEventLoop {
            body(session)
        } else {
            eventLoop.execute { [session] in body(session) }
        }
    }
}
