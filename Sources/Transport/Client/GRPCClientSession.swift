// GRPCClientSession.swift: the client's side of gRPC over HTTP/2, without any I/O.
// Belongs here: streams, messages, statuses. Never here: sockets (GRPCClient.swift, GRPCChannel.swift).
// Source: gRPC over HTTP/2; nghttp2.org, client sessions.

import CNGHTTP2
internal import Calls

/// The calls of one connection; confined to one thread.
///
/// It never waits for the server's SETTINGS, which a member that does not serve withholds until a request arrives.
final class GRPCClientSession {
    /// One HTTP/2 stream.
    final class Call {
        fileprivate var stream: Int32 = 0
        fileprivate var body: ArraySlice<UInt8> = []
        fileprivate var reader = MessageReader()
        fileprivate var fields: [String: String] = [:]
        /// Whether the request stream stays open after `body`.
        fileprivate var keepsSending = false
        fileprivate(set) var isClosed = false
        /// Whether the server certainly has not processed the call (RFC 9113, 8.7).
        fileprivate(set) var isDeclined = false
        /// Whether a message exceeds `messageBytesMax`, or the unfinished ones exceed four times that.
        fileprivate(set) var isOversized = false
        var messages: [[UInt8]] = []
        /// Called when a message has arrived, or the call has closed.
        var changed: ((Call) -> Void)?

        func checkStatus() throws(ClientError) {
            guard !isOversized else { throw .protocolError(reason: "a response is too large") }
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
    }

    private let origin: (scheme: String, authority: String)
    private let messageBytesMax: Int
    private var session: OpaquePointer?
    /// The calls that have not ended, by stream ID.
    private var calls: [Int32: Call] = [:]
    private var fault: String?
    /// The size of the unfinished responses.
    private var partialBytes = 0

    /// - Parameter windowBytes: how much the server may send ahead of the client's reads.
    init(to target: ClientTarget, windowBytes: Int32, messageBytesMax: Int) throws(ClientError) {
        origin = Self.origin(of: target)
        self.messageBytesMax = messageBytesMax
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

    deinit { nghttp2_session_del(session) }

    var isIdle: Bool { calls.isEmpty }

    static func origin(of target: ClientTarget) -> (scheme: String, authority: String) {
        (target.tls == nil ? "http" : "https", target.authority)
    }

    /// - Parameter keepsSending: whether the request stream stays open until `finishSending`.
    func start(
        _ path: String, _ message: [UInt8], token: String, timeoutMilliseconds: Int?,
        requiresLeader: Bool = false, keepsSending: Bool = false
    ) throws(ClientError) -> Call {
        let count = UInt32(message.count).bigEndian
        let body: [UInt8] = [0] + withUnsafeBytes(of: count) { Array($0) } + message
        let call = Call()
        call.body = body[...]
        var lines = [
            (":method", "POST"), (":scheme", origin.scheme), (":path", path),
            (":authority", origin.authority),
            ("content-type", "application/grpc"), ("te", "trailers"),
        ]
        if !token.isEmpty { lines.append(("token", token)) }
        if let timeoutMilliseconds { lines.append(("grpc-timeout", "\(timeoutMilliseconds)m")) }
        if requiresLeader { lines.append(("hasleader", "true")) }
        let stream = submit(lines)
        guard stream > 0 else { throw .protocolError(reason: HTTP2Session.text(of: Int(stream))) }
        calls[stream] = call
        call.stream = stream
        call.keepsSending = keepsSending
        return call
    }

    func finishSending(_ call: Call) {
        if exchange(&call.keepsSending, with: false) {
            nghttp2_session_resume_data(session, call.stream)
        }
    }

    func ping() { nghttp2_submit_ping(session, 0, nil) }

    /// Processes bytes from the server.
    func receive(_ bytes: UnsafeRawBufferPointer) throws(ClientError) {
        let taken = nghttp2_session_mem_recv(
            session, bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), bytes.count)
        if let fault { throw .protocolError(reason: fault) }
        guard taken == bytes.count else {
            throw .protocolError(
                reason: "this is not a gRPC server: \(HTTP2Session.text(of: taken))")
        }
    }

    /// The next bytes for the server, which are valid until the next call; nil if none are ready.
    func nextOutput() -> UnsafeRawBufferPointer? {
        var bytes: UnsafePointer<UInt8>?
        let count = nghttp2_session_mem_send(session, &bytes)
        return count > 0 ? UnsafeRawBufferPointer(start: bytes, count: count) : nil
    }

    private func submit(_ lines: [(String, String)]) -> Int32 {
        var text: [UInt8] = []
        for (name, value) in lines { text += Array(name.utf8) + Array(value.utf8) }
        var provider = nghttp2_data_provider(
            source: nghttp2_data_source(ptr: nil),
            read_callback: { _, stream, buffer, countMax, flags, _, owner in
                guard let buffer, let flags, let call = GRPCClientSession.of(owner).calls[stream]
                else {
                    return Int(NGHTTP2_ERR_CALLBACK_FAILURE.rawValue)
                }
                return GRPCClientSession.takeBody(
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
        of call: Call, _ buffer: UnsafeMutableRawBufferPointer,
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
        while !rest.isEmpty, fault == nil, !call.isOversized {
            switch call.reader.next(&rest, bytesMax: messageBytesMax) {
            case .needsMore:
                call.isOversized = partialBytes + call.reader.partialBytes > 4 * messageBytesMax
            case .message(let message): call.messages.append(message)
            case .tooLarge: call.isOversized = true
            case .compressed, .unexpectedCompression:
                fault = "a compressed message, which was not asked for"
            case .badFlag(let flag): fault = "a message with the flag \(flag)"
            }
        }
        if call.isOversized {
            call.reader = MessageReader()
            nghttp2_submit_rst_stream(session, 0, stream, NGHTTP2_CANCEL.rawValue)
        }
        partialBytes += call.reader.partialBytes
        if !call.messages.isEmpty { call.changed?(call) }
    }

    private func close(_ stream: Int32, errorCode: UInt32) {
        guard let call = calls.removeValue(forKey: stream) else { return }
        call.isClosed = true
        call.isDeclined = call.fields.isEmpty && errorCode == NGHTTP2_REFUSED_STREAM.rawValue
        partialBytes -= call.reader.partialBytes
        call.changed?(call)
    }

    private static func of(_ owner: UnsafeMutableRawPointer?) -> GRPCClientSession {
        guard let owner else { preconditionFailure("nghttp2 lost its user data") }
        return Unmanaged<GRPCClientSession>.fromOpaque(owner).takeUnretainedValue()
    }

    private static func install(in callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks) {
            _, frame, name, nameCount, value, valueCount, _, owner in
            guard let stream = frame?.pointee.hd.stream_id else { return 0 }
            let name = UnsafeRawBufferPointer(start: name, count: nameCount).text
            GRPCClientSession.of(owner).calls[stream]?.fields[name] =
                UnsafeRawBufferPointer(start: value, count: valueCount).text
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) {
            _, _, stream, bytes, count, owner in
            GRPCClientSession.of(owner).take(
                UnsafeRawBufferPointer(start: bytes, count: count), on: stream)
            return 0
        }
        // A stream that is still open for sending is not closed by the server's trailers.
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, owner in
            guard let head = frame?.pointee.hd, head.type == NGHTTP2_HEADERS.rawValue,
                UInt32(head.flags) & NGHTTP2_FLAG_END_STREAM.rawValue != 0,
                let call = GRPCClientSession.of(owner).calls[head.stream_id]
            else { return 0 }
            GRPCClientSession.of(owner).finishSending(call)
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) {
            _, stream, code, owner in
            GRPCClientSession.of(owner).close(stream, errorCode: code)
            return 0
        }
    }
}
