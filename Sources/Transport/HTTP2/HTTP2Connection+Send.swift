// HTTP2Connection+Send.swift: turns responses into frames, and sends them in one write per turn.
// Belongs here: response headers, data, trailers, flushing. Never here: response contents.
// nghttp2 serves streams round-robin, one DATA frame each. Framing stops when the turn's byte budget is used up or the
// channel is not writable, so a huge response never delays a small one for long.

import CNGHTTP2
internal import Calls
import NIOCore

extension HTTP2Connection {
    /// Queues response bytes; `prefix` is the length of the gRPC message that they start, if any.
    func queue(_ call: RPCCall, _ bytes: consuming [UInt8], prefix: Int?) {
        let before = call.output.byteCount
        if let prefix {
            messageBytesSent += prefix
            call.sentBytes += prefix
            if call.kind != .unary { loop.rpc.sent(call) }
        }
        if call.isGzipped, prefix == bytes.count, let compressed = Gzip.compress(bytes) {
            call.output.append(compressed, prefix: compressed.count, isCompressed: true)
        } else {
            call.output.append(bytes, prefix: prefix)
        }
        let after = call.output.byteCount
        bufferedBytes += after - before
        if after >= Limits.callWaterMarks.high { call.isAboveHighWater = true }
        if !call.hasResponded {
            respond(call)
        } else if call.isDeferred {
            resume(call)
        }
        loop.markDirty(self)
    }

    /// Ends a call after its queued messages.
    func finish(_ call: RPCCall, _ status: RPCStatus) {
        call.phase = .finished
        call.status = status
        dropPartial(call)
        if call.isStarted { loop.rpc.finished(call, status.code) }
        // A partly sent message cannot be completed, and trailers would make it look truncated, so reset the stream.
        if call.partBytesLeft > 0 {
            discardOutput(of: call)
            call.partBytesLeft = 0
            session?.reset(call.streamID, Self.resetCode(for: status.code))
            loop.markDirty(self)
            return
        }
        if !call.hasResponded {
            submitTrailersOnly(call, .ok, status)
        } else if call.isDeferred {
            resume(call)
        }
        loop.markDirty(self)
    }

    /// The RST_STREAM code that clients map to this gRPC status, or to the closest one.
    ///
    /// The Go and C clients map CANCEL to DeadlineExceeded once their own deadline has passed. REFUSED_STREAM maps to
    /// Unavailable and promises that the call had no effect, which holds because only reads are sent in parts.
    private static func resetCode(for code: GRPCCode) -> nghttp2_error_code {
        switch code {
        case .cancelled, .deadlineExceeded: NGHTTP2_CANCEL
        case .resourceExhausted: NGHTTP2_ENHANCE_YOUR_CALM
        case .permissionDenied: NGHTTP2_INADEQUATE_SECURITY
        case .unavailable: NGHTTP2_REFUSED_STREAM
        case .ok, .unknown, .invalidArgument, .notFound, .alreadyExists, .failedPrecondition,
            .aborted, .outOfRange, .unimplemented, .internal, .dataLoss, .unauthenticated:
            NGHTTP2_INTERNAL_ERROR
        }
    }

    /// Rejects a request that is not a valid gRPC call.
    func refuse(_ call: RPCCall, _ httpStatus: HeaderFields.EarlyStatus, _ status: RPCStatus) {
        call.phase = .finished
        call.status = status
        submitTrailersOnly(call, httpStatus, status)
        loop.markDirty(self)
    }

    private func respond(_ call: RPCCall) {
        guard let session else { return }
        call.hasResponded = true
        pingPolicy.sent()
        var provider = HTTP2Callbacks.provider(of: call)
        withUnsafeTemporaryAllocation(of: nghttp2_nv.self, capacity: 3) { fields in
            fields.initializeElement(at: 0, to: HeaderFields.field(":status", "200"))
            fields.initializeElement(
                at: 1, to: HeaderFields.field("content-type", "application/grpc"))
            fields.initializeElement(at: 2, to: HeaderFields.field("grpc-encoding", "gzip"))
            check(
                nghttp2_submit_response(
                    session.pointer, call.streamID, fields.baseAddress, call.isGzipped ? 3 : 2,
                    &provider))
        }
    }

    private func submitTrailersOnly(
        _ call: RPCCall, _ httpStatus: HeaderFields.EarlyStatus, _ status: RPCStatus
    ) {
        guard let session else { return }
        call.hasResponded = true
        pingPolicy.sent()
        StatusMessage.encode(status.message).withUnsafeBufferPointer { message in
            var fields = [
                HeaderFields.httpStatus(httpStatus),
                HeaderFields.field("content-type", "application/grpc"),
                HeaderFields.status(status.code),
            ]
            if status.code == .unimplemented {
                fields.append(HeaderFields.field("grpc-accept-encoding", "identity,gzip"))
            }
            if !message.isEmpty { fields.append(HeaderFields.field("grpc-message", message)) }
            check(
                nghttp2_submit_response(session.pointer, call.streamID, fields, fields.count, nil))
        }
    }

    private func submitTrailers(_ call: RPCCall, _ status: RPCStatus) -> Int32 {
        guard let session else { return NGHTTP2_ERR_CALLBACK_FAILURE.rawValue }
        if status.message.isEmpty {
            return withUnsafeTemporaryAllocation(of: nghttp2_nv.self, capacity: 1) { fields in
                fields.initializeElement(at: 0, to: HeaderFields.status(status.code))
                return nghttp2_submit_trailer(session.pointer, call.streamID, fields.baseAddress, 1)
            }
        }
        return StatusMessage.encode(status.message).withUnsafeBufferPointer { message in
            let fields = [
                HeaderFields.status(status.code), HeaderFields.field("grpc-message", message),
            ]
            return nghttp2_submit_trailer(session.pointer, call.streamID, fields, fields.count)
        }
    }

    func resume(_ call: RPCCall) {
        guard let session else { return }
        call.isDeferred = false
        check(nghttp2_session_resume_data(session.pointer, call.streamID))
    }

    /// Closes the connection on a fatal error (out of memory); other errors concern streams that are closing anyway.
    func check(_ code: Int32) {
        if nghttp2_is_fatal(code) != 0 {
            fail(HTTP2Session.text(of: Int(code)))
        }
    }

    /// Tells nghttp2 how many bytes of the call go into the next DATA frame.
    func nextData(
        _ call: RPCCall, countMax: Int, flags: UnsafeMutablePointer<UInt32>
    ) -> Int {
        let available = call.output.byteCount
        let count = min(countMax, available)
        flags.pointee |= NGHTTP2_DATA_FLAG_NO_COPY.rawValue
        if count == available, call.phase == .finished {
            flags.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue
            if let status = call.status {
                flags.pointee |= NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue
                if submitTrailers(call, status) != 0 {
                    return Int(NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue)
                }
            }
            return count
        }
        if count == 0 {
            call.isDeferred = true
            return Int(NGHTTP2_ERR_DEFERRED.rawValue)
        }
        return count
    }

    /// Writes one DATA frame: the 9-byte header, then the call's bytes.
    ///
    /// Returns `NGHTTP2_ERR_PAUSE` when the turn's budget is used up, because nghttp2 would otherwise keep sending.
    func writeData(_ call: RPCCall, frameHeader: UnsafePointer<UInt8>, count: Int) -> Int32 {
        loop.output.writeBytes(UnsafeRawBufferPointer(start: frameHeader, count: 9))
        let retained = call.output.retainedBytes
        call.output.write(count, into: &loop.output)
        if call.output.retainedBytes != retained {
            retainedBytes += call.output.retainedBytes - retained
        }
        pingPolicy.sent(bytes: count)
        if heldPing != nil, pingPolicy.sentBytes >= clientWindowBytes { acknowledgeHeldPing() }
        bufferedBytes -= count
        call.progress.movedBytes += count
        if call.isAboveHighWater && call.output.byteCount < Limits.callWaterMarks.low {
            call.isAboveHighWater = false
            drainedCalls.append(call)
        }
        let isFull = loop.output.readableBytes >= Limits.outputBytesPerTurn
        return isFull ? NGHTTP2_ERR_PAUSE.rawValue : 0
    }

    func frameSent(_ frame: UnsafePointer<nghttp2_frame>) {
        let header = frame.pointee.hd
        let isResponse =
            header.type == UInt8(NGHTTP2_HEADERS.rawValue)
            || header.type == UInt8(NGHTTP2_DATA.rawValue)
        guard isResponse else { return }
        pingPolicy.sent()
        // The response ended before the request did, so tell the client to stop sending.
        if header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0,
            let call = findCall(header.stream_id), !call.isRemoteClosed
        {
            session?.reset(header.stream_id, NGHTTP2_NO_ERROR)
        }
    }

    /// Sends the session's pending frames in one write, up to the turn's byte budget.
    func flush() {
        isDirty = false
        guard let session, let context, !isFlushing else { return }
        guard hold == nil else {
            if closesAfterFlush || isDraining { context.channel.closeInNextTask() }
            return
        }
        isFlushing = true
        defer { isFlushing = false }
        if context.channel.isWritable || closesAfterFlush {
            // Ack the held ping before a bulk transfer, so that the client's next ping measures that transfer.
            if bufferedBytes > Limits.pingHoldBytesMax, heldPing?.measuresFlow == false {
                acknowledgeHeldPing()
            }
            let hasMore = fill(from: session)
            if isTornDown { return }
            if loop.output.readableBytes > 0 {
                loop.counters.sent(
                    bytes: loop.output.readableBytes, messageBytes: messageBytesSent)
                messageBytesSent = 0
                uncheckedBytes += loop.output.readableBytes
                progress.movedBytes += loop.output.readableBytes
                context.writeAndFlush(
                    wrapOutboundOut(lending.content(of: loop.output, for: context)), promise: nil)
                lending.wrote(&loop.output)
            }
            if hasMore && context.channel.isWritable { loop.markDirty(self) }
        }
        if uncheckedBytes > Limits.uncheckedBytesMax { chargeChannel() }
        reportDrained()
        if !isTornDown, closesAfterFlush || session.isDone { closeWhenWritten(context) }
    }

    /// Closes the channel once its pending writes complete, or after a timeout.
    private func closeWhenWritten(_ context: ChannelHandlerContext) {
        guard !isClosing else { return }
        isClosing = true
        closesAfterFlush = true
        let channel = context.channel
        let written = loop.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenComplete { _ in channel.closeInNextTask() }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: written)
        guard !isTornDown else { return }
        keepaliveTask?.cancel()
        keepaliveTask = loop.eventLoop.scheduleTask(
            in: .nanoseconds(Limits.finalWriteNanoseconds)
        ) {
            channel.close(promise: nil)
        }
    }

    /// Fills the loop's buffer with frames; true if there are more than fit.
    private func fill(from session: HTTP2Session) -> Bool {
        loop.clearOutput()
        isInSession = true
        defer {
            isInSession = false
            if isTornDown { freeSession() }
        }
        while loop.output.readableBytes < Limits.outputBytesPerTurn {
            var bytes: UnsafePointer<UInt8>?
            let count = nghttp2_session_mem_send(session.pointer, &bytes)
            guard count > 0, let bytes else {
                if count < 0 {
                    loop.reportFailure(
                        .connectionFailed(
                            peer: peer.address, reason: HTTP2Session.text(of: count)))
                    closesAfterFlush = true
                }
                // Paused by `writeData`.
                if count == 0, loop.output.readableBytes >= Limits.outputBytesPerTurn {
                    return true
                }
                if count == 0, hasSentAll, acknowledgeHeldPing() { continue }
                return false
            }
            loop.output.writeBytes(UnsafeRawBufferPointer(start: bytes, count: count))
        }
        return true
    }

    /// Whether the held ping can be acknowledged, because a bulk transfer has ended or stalled.
    ///
    /// An ack sent before the data would make the client send another ping for that data.
    private var hasSentAll: Bool {
        // Wait for missing message parts, unless queued data is blocked by the client's flow-control window.
        guard missingPartBytes == 0 || bufferedBytes > 0 else { return false }
        return heldPing?.measuresFlow == true || pingPolicy.sentBytes > Limits.pingHoldBytesMax
    }

    private func reportDrained() {
        guard !drainedCalls.isEmpty else { return }
        let drained = drainedCalls
        drainedCalls = []
        for call in drained where call.phase == .open {
            if let http = call.http {
                if let stream = http.stream { loop.http.drained(stream) }
                continue
            }
            grantWindow(call)
            loop.touchRPC()
            loop.rpc.drained(call)
        }
    }
}
