// GRPCClient.swift: a gRPC client for command-line tools, with sequential or pipelined calls on one connection.
// Belongs here: client-side HTTP/2, messages, statuses. Never here: sockets (ClientSocket.swift), specific requests.
// Source: gRPC over HTTP/2; nghttp2.org, client sessions.

import CNGHTTP2
internal import Calls

/// A blocking gRPC client; confined to one thread.
///
/// It never waits for the server's SETTINGS, which a member that does not serve withholds until a request arrives.
public final class GRPCClient {
    /// The flow-control window, large enough for full throughput on a high-latency link.
    private static let windowBytes: Int32 = 8 << 20
    private static let readBytes = 256 << 10
    /// The server is considered dead after this many consecutive read timeouts; it is pinged between them.
    private static let readTimeoutsMax = 3

    /// One HTTP/2 stream.
    final class OpenCall {
        var body: ArraySlice<UInt8> = []
        var reader = MessageReader()
        var messages: [[UInt8]] = []
        var fields: [String: String] = [:]
        var isClosed = false
        /// Whether the request stream stays open after `body`.
        var keepsSending = false
        /// Identifies a concurrent call.
        var tag: UInt64?
        var isOversized = false
    }

    private let socket: ClientSocket
    private let authority: String
    private let scheme: String
    private let buffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: GRPCClient.readBytes, alignment: 16)
    private var session: OpaquePointer?
    /// The calls that have not ended, by stream ID.
    private var calls: [Int32: OpenCall] = [:]
    /// The call that `begin` started.
    private var current = OpenCall()
    private var fault: String?
    /// The results of concurrent calls that have not been taken, and the failure that follows them.
    var ended: [(tag: UInt64, result: ConcurrentResult)] = []
    var failure: ClientError?
    /// The size of the concurrent calls' unfinished responses.
    private var partialBytes = 0
    package var messageBytesMax = 64 << 20
    /// Whether the connection has failed because a message exceeded `messageBytesMax`.
    package private(set) var hasOversizedMessage = false

    /// Connects to `target`.
    public convenience init(to target: ClientTarget) throws(ClientError) {
        try self.init(to: target, windowBytes: Self.windowBytes)
    }

    /// - Parameter windowBytes: how much the server may send ahead of this client's reads.
    package init(to target: ClientTarget, windowBytes: Int32) throws(ClientError) {
        socket = try ClientSocket(to: target)
        (scheme, authority) = Self.origin(of: target)
        var callbacks: OpaquePointer?
        guard nghttp2_session_callbacks_new(&callbacks) == 0 else {
            throw .protocolError(reason: "out of memory")
        }
        defer { nghttp2_session_callbacks_del(callbacks) }
        Self.install(in: callbacks)
        let owner = Unmanaged.passUnretained(self).toOpaque()
        guard nghttp2_session_client_new(&session, callbacks, owner) == 0 else {
            throw .protocolError(reason: "out of memory")
        }
        let settings = [
            nghttp2_settings_entry(
                settings_id: Int32(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE.rawValue),
                value: UInt32(windowBytes)),
            nghttp2_settings_entry(
                settings_id: Int32(NGHTTP2_SETTINGS_ENABLE_PUSH.rawValue), value: 0),
        ]
        nghttp2_submit_settings(session, 0, settings, settings.count)
        nghttp2_session_set_local_window_size(session, 0, 0, windowBytes)
    }

    deinit {
        nghttp2_session_del(session)
        buffer.deallocate()
    }

    /// The certificate that the server presented; nil without TLS.
    package var serverCertificate: Certificate? { socket.serverCertificate }

    /// The socket, which a signal handler may shut down to abort a call.
    package var descriptor: Int32 { socket.descriptor }

    var isReadable: Bool { socket.isReadable(within: 0) }
    var hasDecryptedBytes: Bool { socket.hasPendingBytes }

    /// Starts a call with a single request message; the previous call must have ended.
    ///
    /// - Parameters:
    ///   - token: the authentication token; empty for none.
    ///   - timeoutMilliseconds: the deadline that the server enforces; nil for none.
    public func begin(
        _ path: String, _ message: [UInt8], token: String = "", timeoutMilliseconds: Int? = nil
    ) throws(ClientError) {
        precondition(calls.isEmpty, "a call while another one is open")
        current = try start(path, message, token: token, timeoutMilliseconds: timeoutMilliseconds)
    }

    /// Starts a stream that requires the server to have a leader, and whose sending half stays open.
    ///
    /// etcd's grpc-proxy ends a watch whose client has finished sending.
    package func beginStream(_ path: String, _ message: [UInt8], token: String) throws(ClientError)
    {
        try beginRequiringLeader(path, message, token: token)
        current.keepsSending = true
    }

    /// Like `begin`, for a call that a server without a leader refuses at once.
    package func beginRequiringLeader(_ path: String, _ message: [UInt8], token: String = "")
        throws(ClientError)
    {
        precondition(calls.isEmpty, "a call while another one is open")
        current = try start(
            path, message, token: token, timeoutMilliseconds: nil, metadata: [("hasleader", "true")]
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
        precondition(calls.isEmpty, "a call while another one is open")
        let started = try messages.map { (message) throws(ClientError) in
            try start(path, message, token: token, timeoutMilliseconds: timeoutMilliseconds)
        }
        while !calls.isEmpty { try exchange() }
        return started.map { call in
            do throws(ClientError) {
                try checkStatus(of: call)
            } catch {
                return .failure(error)
            }
            return call.messages.count == 1
                ? .success(call.messages[0])
                : .failure(.protocolError(reason: "there is not exactly one response to \(path)"))
        }
    }

    static func origin(of target: ClientTarget) -> (scheme: String, authority: String) {
        (target.tls == nil ? "http" : "https", target.authority)
    }

    func start(
        _ path: String, _ message: [UInt8], token: String, timeoutMilliseconds: Int?,
        metadata: [(String, String)] = []
    ) throws(ClientError) -> OpenCall {
        let count = UInt32(message.count).bigEndian
        let body: [UInt8] = [0] + withUnsafeBytes(of: count) { Array($0) } + message
        let call = OpenCall()
        call.body = body[...]
        var lines = [
            (":method", "POST"), (":scheme", scheme), (":path", path), (":authority", authority),
            ("content-type", "application/grpc"), ("te", "trailers"),
        ]
        if !token.isEmpty { lines.append(("token", token)) }
        if let timeoutMilliseconds { lines.append(("grpc-timeout", "\(timeoutMilliseconds)m")) }
        let stream = submit(lines + metadata)
        guard stream > 0 else { throw .protocolError(reason: HTTP2Session.text(of: Int(stream))) }
        calls[stream] = call
        return call
    }

    /// Returns the next response message, or nil at the end of the call.
    ///
    /// - Throws: `refused` if the server ends the call with another status than OK.
    public func next() throws(ClientError) -> [UInt8]? {
        while current.messages.isEmpty {
            if current.isClosed {
                try checkStatus(of: current)
                return nil
            }
            try exchange()
        }
        return current.messages.removeFirst()
    }

    /// Processes what arrives within `milliseconds`, and returns whether `next` would now return without blocking.
    package func poll(milliseconds: Int32) throws(ClientError) -> Bool {
        guard current.messages.isEmpty, !current.isClosed else { return true }
        try flush()
        var wait = milliseconds
        while socket.isReadable(within: wait) {
            try exchange()
            guard current.messages.isEmpty, !current.isClosed else { return true }
            wait = 0
        }
        return false
    }

    /// Sends what can be sent, and processes the next bytes from the server.
    func exchange() throws(ClientError) {
        try flush()
        let count = try read()
        let taken = nghttp2_session_mem_recv(
            session, buffer.baseAddress?.assumingMemoryBound(to: UInt8.self), count)
        if let fault { throw .protocolError(reason: fault) }
        guard taken == count else {
            throw .protocolError(
                reason: "this is not a gRPC server: \(HTTP2Session.text(of: taken))")
        }
        // Send window updates now, so that the server does not stall on flow control.
        try flush()
    }

    /// Reads at least one byte, pinging the server after each timeout.
    private func read() throws(ClientError) -> Int {
        for _ in 0..<Self.readTimeoutsMax {
            if let count = try socket.read(into: buffer) {
                guard count > 0 else {
                    throw .connection(
                        reason: "the server closed the connection before its response was complete")
                }
                return count
            }
            nghttp2_submit_ping(session, 0, nil)
            try flush()
        }
        throw .connection(
            reason: "the connection is open, but the server does not respond", fault: .timedOut)
    }

    func checkStatus(of call: OpenCall) throws(ClientError) {
        let fields = call.fields
        guard let text = fields["grpc-status"] else {
            // Another member may serve a call that this one has reset.
            guard let code = fields[":status"] else {
                throw .connection(reason: "the server reset the call")
            }
            throw .protocolError(
                reason: "there is no gRPC status in the response: HTTP status \(code)")
        }
        let code = UInt8(text).flatMap(GRPCCode.init(rawValue:)) ?? .unknown
        guard code != .ok else { return }
        throw .refused(RPCStatus(code, StatusMessage.decode(fields["grpc-message"] ?? "")))
    }

    /// Sends all frames that are ready, without waiting for a response.
    package func flush() throws(ClientError) {
        while true {
            var bytes: UnsafePointer<UInt8>?
            let count = nghttp2_session_mem_send(session, &bytes)
            guard count > 0 else { return }
            try socket.write(UnsafeRawBufferPointer(start: bytes, count: count))
        }
    }

    private func submit(_ lines: [(String, String)]) -> Int32 {
        var text: [UInt8] = []
        for (name, value) in lines { text += Array(name.utf8) + Array(value.utf8) }
        var provider = nghttp2_data_provider(
            source: nghttp2_data_source(ptr: nil),
            read_callback: { _, stream, buffer, countMax, flags, _, owner in
                guard let buffer, let flags, let call = GRPCClient.of(owner).calls[stream] else {
                    return Int(NGHTTP2_ERR_CALLBACK_FAILURE.rawValue)
                }
                return GRPCClient.takeBody(
                    of: call, UnsafeMutableRawBufferPointer(start: buffer, count: countMax), flags)
            })
        return text.withUnsafeMutableBufferPointer { bytes in
            var offset = 0
            var fields: [nghttp2_nv] = []
            for (name, value) in lines {
                fields.append(
                    nghttp2_nv(
                        name: bytes.baseAddress?.advanced(by: offset),
                        value: bytes.baseAddress?.advanced(by: offset + name.utf8.count),
                        namelen: name.utf8.count, valuelen: value.utf8.count, flags: 0))
                offset += name.utf8.count + value.utf8.count
            }
            return nghttp2_submit_request(session, nil, fields, fields.count, &provider, nil)
        }
    }

    // MARK: nghttp2 callbacks

    private static func takeBody(
        of call: OpenCall, _ buffer: UnsafeMutableRawBufferPointer,
        _ flags: UnsafeMutablePointer<UInt32>
    ) -> Int {
        guard !call.body.isEmpty || !call.keepsSending else {
            return Int(NGHTTP2_ERR_DEFERRED.rawValue)
        }
        let count = min(buffer.count, call.body.count)
        call.body.prefix(count).withUnsafeBytes { buffer.copyMemory(from: $0) }
        call.body.removeFirst(count)
        if call.body.isEmpty, !call.keepsSending { flags.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
        return count
    }

    private func take(_ bytes: UnsafeRawBufferPointer, on stream: Int32) {
        guard let call = calls[stream], !call.isOversized else { return }
        var rest = bytes
        partialBytes -= call.reader.partialBytes
        defer {
            partialBytes += call.reader.partialBytes
            if call.tag != nil { received(call, on: stream) }
        }
        while !rest.isEmpty, fault == nil {
            switch call.reader.next(&rest, bytesMax: messageBytesMax) {
            case .needsMore: return
            case .message(let message): call.messages.append(message)
            case .tooLarge where call.tag != nil: return call.isOversized = true
            case .tooLarge(let count):
                (fault, hasOversizedMessage) = ("a message of \(count) bytes", true)
            case .compressed, .unexpectedCompression:
                fault = "a compressed message, which was not asked for"
            case .badFlag(let flag): fault = "a message with the flag \(flag)"
            }
        }
    }

    /// Lets a concurrent call's stream close after its response or status, or cancels it if the response is too large.
    private func received(_ call: OpenCall, on stream: Int32) {
        if call.isOversized || partialBytes > 4 * messageBytesMax {
            partialBytes -= call.reader.partialBytes
            (call.isOversized, call.reader) = (true, MessageReader())
            nghttp2_submit_rst_stream(session, 0, stream, NGHTTP2_CANCEL.rawValue)
        } else if call.keepsSending, call.isClosed || !call.messages.isEmpty {
            call.keepsSending = false
            nghttp2_session_resume_data(session, stream)
        }
    }

    private func close(_ stream: Int32, errorCode: UInt32) {
        guard let call = calls.removeValue(forKey: stream) else { return }
        call.isClosed = true
        partialBytes -= call.reader.partialBytes
        if let tag = call.tag { end(call, tag: tag, errorCode: errorCode) }
    }

    private static func of(_ owner: UnsafeMutableRawPointer?) -> GRPCClient {
        guard let owner else { preconditionFailure("nghttp2 lost its user data") }
        return Unmanaged<GRPCClient>.fromOpaque(owner).takeUnretainedValue()
    }

    private static func install(in callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks) {
            _, frame, name, nameCount, value, valueCount, _, owner in
            guard let stream = frame?.pointee.hd.stream_id else { return 0 }
            let name = UnsafeRawBufferPointer(start: name, count: nameCount).text
            GRPCClient.of(owner).calls[stream]?.fields[name] =
                UnsafeRawBufferPointer(start: value, count: valueCount).text
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) {
            _, _, stream, bytes, count, owner in
            GRPCClient.of(owner).take(
                UnsafeRawBufferPointer(start: bytes, count: count), on: stream)
            return 0
        }
        // A stream that is still open for sending is not closed by the server's trailers.
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, owner in
            guard let head = frame?.pointee.hd, head.type == NGHTTP2_HEADERS.rawValue,
                UInt32(head.flags) & NGHTTP2_FLAG_END_STREAM.rawValue != 0,
                let call = GRPCClient.of(owner).calls[head.stream_id], call.keepsSending
            else { return 0 }
            call.isClosed = true
            if call.tag != nil { GRPCClient.of(owner).received(call, on: head.stream_id) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) {
            _, stream, code, owner in
            GRPCClient.of(owner).close(stream, errorCode: code)
            return 0
        }
    }
}
