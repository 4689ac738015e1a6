// HTTP2Connection+Receive.swift: turns the client's frames into calls, messages and HTTP requests.
// Belongs here: gRPC's rules for requests. Never here: sending responses (HTTP2Connection+Send.swift).
// Source: gRPC over HTTP/2; error texts match grpc-go's, which etcd's clients expect.

import CNGHTTP2
internal import Calls
import NIOCore

extension HTTP2Connection {
    func beginHeaders(_ frame: UnsafePointer<nghttp2_frame>) {
        // Request trailers are ignored.
        guard frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST, let session else {
            headerStreamID = 0
            return
        }
        let streamID = frame.pointee.hd.stream_id
        guard calls.count < limits.liveStreamsMax, loop.admitsCall(of: self) else {
            headerStreamID = 0
            session.reset(streamID, NGHTTP2_REFUSED_STREAM)
            return
        }
        let call = RPCCall(connection: self, streamID: streamID)
        call.slot = calls.count
        calls.append(call)
        loop.callCount += 1
        nghttp2_session_set_stream_user_data(
            session.pointer, streamID, Unmanaged.passUnretained(call).toOpaque())
        headerStreamID = streamID
        lastCall = call
        headers = RequestHeaders()
    }

    func header(
        streamID: Int32, name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer
    ) {
        guard streamID == headerStreamID else { return }
        guard headers.byteCount <= limits.headerListBytesMax else {
            session?.reset(streamID, NGHTTP2_ENHANCE_YOUR_CALM)
            headerStreamID = 0
            return
        }
        headers.add(name, value, methods: methods)
    }

    func frameReceived(_ frame: UnsafePointer<nghttp2_frame>) {
        let header = frame.pointee.hd
        let endsStream = header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
        switch UInt32(header.type) {
        case NGHTTP2_HEADERS.rawValue:
            if header.stream_id == headerStreamID {
                headerStreamID = 0
                guard let call = findCall(header.stream_id) else { return }
                call.isRemoteClosed = endsStream
                headersComplete(call)
                if !endsStream { armRequestTimeout() }
            } else if endsStream, let call = findCall(header.stream_id) {
                requestEnded(call)
            }
        case NGHTTP2_DATA.rawValue:
            if endsStream, let call = findCall(header.stream_id) { requestEnded(call) }
        case NGHTTP2_PING.rawValue:
            if header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) != 0 {
                pingAckReceived()
            } else {
                pingReceived(unsafeBitCast(frame.pointee.ping.opaque_data, to: UInt64.self))
            }
        case NGHTTP2_SETTINGS.rawValue:
            settingsReceived()
        case NGHTTP2_RST_STREAM.rawValue:
            resetReceived(findCall(header.stream_id))
        default: break
        }
    }

    func dataReceived(streamID: Int32, _ bytes: UnsafeRawBufferPointer) {
        unconsumedBytes += bytes.count
        guard let call = findCall(streamID), call.phase == .open else { return }
        call.unconsumedBytes += bytes.count
        call.progress.movedBytes += bytes.count
        if call.http == nil {
            messagesReceived(call, bytes)
        } else {
            bodyReceived(call, bytes)
        }
        if call.unconsumedBytes >= Limits.windowStepBytes { grantWindow(call) }
    }

    func streamClosed(_ streamID: Int32) {
        guard let call = findCall(streamID) else { return }
        if lastCall === call { lastCall = nil }
        if headerStreamID == streamID { headerStreamID = 0 }
        let last = calls.removeLast()
        loop.callCount -= 1
        if last !== call {
            calls[call.slot] = last
            last.slot = call.slot
        }
        end(call, .reset)
        if isDraining { finishDrainIfIdle() }
    }

    func invalidFrame(_ code: Int) {
        loop.reportFailure(.protocolError(peer: peer.address, reason: HTTP2Session.text(of: code)))
    }

    /// Finds a stream's call, caching the result because consecutive frames usually belong to the same stream.
    @inline(__always)
    func findCall(_ streamID: Int32) -> RPCCall? {
        if let lastCall, lastCall.streamID == streamID { return lastCall }
        guard let session,
            let pointer = nghttp2_session_get_stream_user_data(session.pointer, streamID)
        else { return nil }
        let call = Unmanaged<RPCCall>.fromOpaque(pointer).takeUnretainedValue()
        lastCall = call
        return call
    }

    /// Returns the call's consumed bytes to the client's flow-control window, unless backpressure applies.
    func grantWindow(_ call: RPCCall) {
        guard call.mayReceive else {
            call.isWindowWithheld = true
            return
        }
        if call.isWindowWithheld {
            call.isWindowWithheld = false
            // Restart the request timeout, because the client could not send while the window was withheld.
            call.messageStartTime = loop.nowNanoseconds
        }
        let count = call.unconsumedBytes
        call.unconsumedBytes = 0
        guard count > 0, call.phase == .open, !call.isRemoteClosed, let session else { return }
        nghttp2_session_consume_stream(session.pointer, call.streamID, count)
        if !isInSession { loop.markDirty(self) }
    }

    private func headersComplete(_ call: RPCCall) {
        guard !isRestricted || admitsRestricted() else {
            call.phase = .finished
            session?.reset(call.streamID, NGHTTP2_REFUSED_STREAM)
            return
        }
        guard !headers.isMalformed else {
            call.phase = .finished
            session?.reset(call.streamID, NGHTTP2_PROTOCOL_ERROR)
            return
        }
        if headers.byteCount > Limits.callBytes {
            guard
                loop.memory.admits(
                    longLived: headers.byteCount, isLightlyLoaded: calls.count < Limits.fewCalls)
            else { return refuseForMemory(call) }
            call.headerBytes = headers.byteCount
            loop.memory.chargeLongLived(call.headerBytes)
        }
        let isGRPC = headers.contentType == .grpc || headers.contentType == .badGRPC
        guard servesRPC, isGRPC || headers.methodIndex != nil || !servesHTTP else {
            beginHTTP(call)
            return
        }
        call.metadata = headers.metadata
        guard headers.isPost else {
            refuse(
                call, .methodNotAllowed,
                RPCStatus(
                    .internal, "the :method of a gRPC request is \(headers.extras.method), not POST"
                ))
            return
        }
        guard headers.contentType == .grpc else {
            let text = "invalid gRPC request content-type \"\(headers.extras.contentType)\""
            refuse(call, .unsupportedMediaType, RPCStatus(.invalidArgument, text))
            return
        }
        if let text = headers.extrasOrNil?.malformedTimeout {
            refuse(call, .badRequest, RPCStatus(.internal, "malformed grpc-timeout: \"\(text)\""))
            return
        }
        guard let methodIndex = headers.methodIndex else {
            let status = UnknownMethod.status(path: headers.extras.path, services: methods.services)
            finish(call, status)
            return
        }
        if methods.areLongLived[methodIndex], !admitLongLivedCall() { return refuseForMemory(call) }
        if let encoding = headers.extrasOrNil?.unsupportedEncoding {
            let text = "grpc: Decompressor is not installed for grpc-encoding \"\(encoding)\""
            finish(call, RPCStatus(.unimplemented, text))
            return
        }
        call.methodIndex = methodIndex
        call.kind = methods.kinds[methodIndex]
        call.isGzipped = headers.isGzipped
        if let timeout = headers.timeoutNanoseconds, !setDeadline(of: call, after: timeout) {
            return
        }
        if call.kind == .bidi { start(call) }
        if call.isRemoteClosed { requestEnded(call) }
    }

    /// Passes the call to the handler; fails it if it is long-lived during a drain, or too many responses are unread.
    private func start(_ call: RPCCall) {
        guard !isDraining || !isLongLived(call) else { return finish(call, Self.stopped) }
        guard bufferedBytes <= limits.outputBytesMax else {
            finish(
                call,
                RPCStatus(.resourceExhausted, "too many responses on this connection are unread"))
            return
        }
        call.isStarted = true
        loop.touchRPC()
        loop.rpc.start(call)
    }

    private func messagesReceived(_ call: RPCCall, _ bytes: UnsafeRawBufferPointer) {
        if call.reader.isBetweenMessages { call.messageStartTime = lastReadNanoseconds }
        let rest = call.pausedInput.isEmpty ? deliverMessages(bytes, to: call) : bytes
        guard call.phase == .open else { return }
        guard rest.isEmpty else { return keepPaused(rest, of: call) }
        if call.kind == .bidi, !call.reader.isBetweenMessages { armRequestTimeout() }
        guard chargeInput(of: call), call.partialBytes > 0 else { return }
        let held = calls.count >= Limits.fewCalls ? partialBytes : call.partialBytes
        if !loop.admitsIncomplete(bytes: held, from: peer) { abandon(call, Self.overloaded) }
    }

    /// Parses messages until the bytes are used up or the stream is paused; returns the rest.
    func deliverMessages(
        _ bytes: UnsafeRawBufferPointer, to call: RPCCall
    ) -> UnsafeRawBufferPointer {
        var rest = bytes
        reading: while call.phase == .open, !call.isPaused || call.kind != .bidi {
            let next = call.reader.next(
                &rest, bytesMax: limits.receiveMessageBytesMax, allowsCompressed: call.isGzipped)
            switch next {
            case .needsMore: break reading
            case .message(let message): messageReceived(call, message)
            case .compressed(let bytes): compressedReceived(call, bytes)
            case .tooLarge(let count):
                let max = limits.receiveMessageBytesMax
                let text = "grpc: received message larger than max (\(count) vs. \(max))"
                abandon(call, RPCStatus(.resourceExhausted, text))
            case .unexpectedCompression:
                let text = "grpc: compressed flag set with identity or empty encoding"
                abandon(call, RPCStatus(.internal, text))
            case .badFlag(let flag):
                abandon(
                    call, RPCStatus(.internal, "grpc: received unexpected payload format \(flag)"))
            }
        }
        return rest
    }

    /// Charges a call's undelivered input; if that exceeds the connection's limit, fails the call and returns false.
    func chargeInput(of call: RPCCall) -> Bool {
        let held =
            call.reader.partialBytes + (call.request?.count ?? 0) + call.pausedInput.bytes.capacity
        partialBytes += held - call.partialBytes
        call.partialBytes = held
        guard partialBytes > limits.partialBytesMax else { return true }
        let text = "too many incomplete messages on this connection"
        abandon(call, RPCStatus(.resourceExhausted, text))
        return false
    }

    private func compressedReceived(_ call: RPCCall, _ bytes: [UInt8]) {
        let max = limits.receiveMessageBytesMax
        switch Gzip.decompress(bytes, bytesMax: max) {
        case .message(let message): messageReceived(call, message)
        case .tooLarge(let count):
            let text = "grpc: received message after decompression larger than max"
            abandon(call, RPCStatus(.resourceExhausted, "\(text) (\(count) vs. \(max))"))
        case .corrupt(let reason):
            let text = "grpc: failed to decompress the received message: \(reason)"
            abandon(call, RPCStatus(.internal, text))
        }
    }

    /// The status that etcd returns when overloaded, with the same code.
    static var overloaded: RPCStatus {
        RPCStatus(.unknown, "etcdserver: too many requests")
    }

    private func messageReceived(_ call: RPCCall, _ message: [UInt8]) {
        messageBytesReceived += message.count
        call.receivedBytes += message.count
        call.messageStartTime = lastReadNanoseconds
        if call.kind == .bidi {
            loop.touchRPC()
            loop.rpc.received(call, message)
            return
        }
        guard call.request == nil else {
            let text = "cardinality violation: received multiple request messages"
            abandon(call, RPCStatus(.internal, text))
            return
        }
        call.request = message
    }

    func requestEnded(_ call: RPCCall) {
        call.isRemoteClosed = true
        guard call.phase == .open, call.pausedInput.isEmpty else { return }
        if call.http != nil {
            handleHTTP(call)
            return
        }
        guard call.methodIndex >= 0 else {
            // The stream's headers were never accepted, so there is no call to dispatch.
            call.phase = .finished
            session?.reset(call.streamID, NGHTTP2_PROTOCOL_ERROR)
            return
        }
        guard call.reader.isBetweenMessages else {
            abandon(call, RPCStatus(.internal, "unexpected EOF"))
            return
        }
        if call.kind == .bidi {
            loop.touchRPC()
            loop.rpc.halfClosed(call)
            return
        }
        guard let request = call.request else {
            let text = "cardinality violation: received no request message"
            abandon(call, RPCStatus(.internal, text))
            return
        }
        call.request = nil
        partialBytes -= call.partialBytes
        call.partialBytes = 0
        start(call)
        if call.phase == .open { loop.rpc.received(call, request) }
        if call.phase == .open && call.kind == .serverStream { loop.rpc.halfClosed(call) }
    }

    /// Frees a call's undelivered input.
    func dropPartial(_ call: RPCCall) {
        call.request = nil
        call.reader = MessageReader()
        if !call.pausedInput.isEmpty { call.pausedInput = PausedInput() }
        guard call.partialBytes > 0 else { return }
        partialBytes -= call.partialBytes
        call.partialBytes = 0
    }

    /// Ends a call on Transport's initiative, and notifies the handler if the call was started.
    func abandon(_ call: RPCCall, _ status: RPCStatus, _ reason: CancelReason = .reset) {
        let isKnown = call.isStarted
        call.isAbandoned = true
        finish(call, status)
        if isKnown {
            loop.touchRPC()
            loop.rpc.canceled(call, reason)
        }
    }
}
