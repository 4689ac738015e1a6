// GRPCClient.swift: a gRPC client for command-line tools, with sequential or pipelined calls on one connection.
// Belongs here: waiting for responses. Never here: HTTP/2 (GRPCClientSession.swift), sockets (ClientSocket.swift).

internal import Calls

/// A blocking gRPC client; confined to one thread.
public final class GRPCClient {
    /// The flow-control window, large enough for full throughput on a high-latency link.
    private static let windowBytes: Int32 = 8 << 20
    private static let readBytes = 256 << 10
    private static let messageBytesMax = 64 << 20

    /// The server is considered dead after this many consecutive read timeouts; it is pinged between them.
    private let readTimeoutsMax: Int
    private let socket: ClientSocket
    private let session: GRPCClientSession
    private let buffer: UnsafeMutableRawBufferPointer
    /// The call that `begin` started.
    private var current = GRPCClientSession.Call()

    /// Connects to `target`.
    public init(to target: ClientTarget) throws(ClientError) {
        readTimeoutsMax = target.timeoutMilliseconds == nil ? 3 : 1
        socket = try ClientSocket(to: target)
        session = try GRPCClientSession(
            to: target, windowBytes: Self.windowBytes, messageBytesMax: Self.messageBytesMax)
        buffer = .allocate(byteCount: Self.readBytes, alignment: 16)
    }

    deinit { buffer.deallocate() }

    /// The certificate that the server presented; nil without TLS.
    package var serverCertificate: Certificate? { socket.serverCertificate }

    /// The socket, which a signal handler may shut down to abort a call.
    package var descriptor: Int32 { socket.descriptor }

    /// Starts a call with a single request message; the previous call must have ended.
    ///
    /// - Parameters:
    ///   - token: the authentication token; empty for none.
    ///   - timeoutMilliseconds: the deadline that the server enforces; nil for none.
    public func begin(
        _ path: String, _ message: [UInt8], token: String = "", timeoutMilliseconds: Int? = nil
    ) throws(ClientError) {
        precondition(session.isIdle, "a call while another one is open")
        current = try session.start(
            path, message, token: token, timeoutMilliseconds: timeoutMilliseconds)
    }

    /// Like `begin`, for a call that a server without a leader refuses at once.
    package func beginRequiringLeader(_ path: String, _ message: [UInt8], token: String = "")
        throws(ClientError)
    {
        precondition(session.isIdle, "a call while another one is open")
        current = try session.start(
            path, message, token: token, timeoutMilliseconds: nil, requiresLeader: true
        )
    }

    /// Makes unary calls concurrently, and returns their results in the order of the messages.
    ///
    /// The server may execute them in any order. Calls beyond its limit of streams wait for earlier ones.
    ///
    /// - Throws: if the connection fails, in which case any of the calls may have been executed.
    package func pipeline(
        _ path: String, _ messages: [[UInt8]], token: String, timeoutMilliseconds: Int
    ) throws(ClientError) -> [Result<[UInt8], ClientError>] {
        precondition(session.isIdle, "a call while another one is open")
        let started = try messages.map { (message) throws(ClientError) in
            try session.start(path, message, token: token, timeoutMilliseconds: timeoutMilliseconds)
        }
        while !session.isIdle { try exchange() }
        return started.map { call in
            do throws(ClientError) {
                try call.checkStatus()
            } catch {
                return .failure(error)
            }
            return call.messages.count == 1
                ? .success(call.messages[0])
                : .failure(.protocolError(reason: "there is not exactly one response to \(path)"))
        }
    }

    /// Returns the next response message, or nil at the end of the call.
    ///
    /// - Throws: `refused` if the server ends the call with another status than OK.
    public func next() throws(ClientError) -> [UInt8]? {
        while current.messages.isEmpty {
            if current.isClosed {
                try current.checkStatus()
                return nil
            }
            try exchange()
        }
        return current.messages.removeFirst()
    }

    /// Sends what can be sent, and processes the next bytes from the server.
    private func exchange() throws(ClientError) {
        try flush()
        try session.receive(UnsafeRawBufferPointer(rebasing: buffer[..<(try read())]))
        // Send window updates now, so that the server does not stall on flow control.
        try flush()
    }

    /// Reads at least one byte, pinging the server after each timeout.
    private func read() throws(ClientError) -> Int {
        for _ in 0..<readTimeoutsMax {
            if let count = try socket.read(into: buffer) {
                guard count > 0 else {
                    throw .connection(
                        reason: "the server closed the connection before its response was complete")
                }
                return count
            }
            session.ping()
            try flush()
        }
        throw .connection(
            reason: "the connection is open, but the server does not respond", fault: .timedOut)
    }

    /// Sends all frames that are ready, without waiting for a response.
    private func flush() throws(ClientError) {
        while let bytes = session.nextOutput() { try socket.write(bytes) }
    }
}
