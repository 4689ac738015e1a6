// HTTP2Connection+Memory.swift: accounts for the memory that a connection holds for its client, and frees it.
// Belongs here: charging the channel, canceling calls. Never here: when memory is short (LoopContext+Memory.swift).

internal import CNGHTTP2
internal import Calls
internal import NIOCore

extension HTTP2Connection {
    var heldBytes: Int { bufferedBytes + retainedBytes + partialBytes + channelBytes }

    func measureReading() {
        peer.load.reading.record(unread: bufferedBytes + channelBytes, at: loop.nowNanoseconds)
    }

    /// Frees the unsent responses of a call.
    func discardOutput(of call: RPCCall) {
        bufferedBytes -= call.output.byteCount
        if call.output.retainedBytes > 0 { retainedBytes -= call.output.retainedBytes }
        call.output.removeAll()
    }

    /// Charges the channel's unwritten bytes to the loop, and repeats this until the channel is empty.
    func chargeChannel() {
        guard let context else { return }
        let unwritten = context.channel.unwrittenBytes
        // A buffer stays whole in memory until its last byte is written, so add an estimate for its written part.
        channelBytes =
            unwritten == 0 ? 0 : unwritten + min(uncheckedBytes, Limits.outputBufferBytes) / 2
        uncheckedBytes = 0
        guard unwritten > 0, !awaitsEmptyChannel else { return }
        awaitsEmptyChannel = true
        let written = loop.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenComplete { [self] result in
            awaitsEmptyChannel = false
            guard case .success = result else { return }
            // Deferred, because the channel is still inside its write.
            loop.eventLoop.execute { self.chargeChannel() }
        }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: written)
    }

    func cancelIfSlow(at now: Int64) -> Bool {
        guard let channel = context?.channel else { return false }
        let unwritten = channel.unwrittenBytes
        let isNetworkBusy = channel.isNetworkBusy
        let isConnectionSlow = progress.isSlow(
            holding: bufferedBytes + channelBytes, unwritten: unwritten,
            isNetworkBusy: isNetworkBusy, at: now)
        if isConnectionSlow, unwritten > 0 {
            // The socket itself is blocked, so a stream reset would not reach the client.
            channel.close(promise: nil)
            return true
        }
        var hasCanceled = false
        for call in calls where !loop.isRelieved {
            // The server sets the pace of paused input, so count little of it: only a nearly stalled stream is slow.
            let input =
                call.pausedInput.isEmpty
                ? call.partialBytes : min(call.partialBytes, ClientMemory.smallBytesMax)
            let bytes = call.bufferedBytes + call.output.retainedBytes + input
            guard bytes > 0 else { continue }
            // A response whose own flow-control window is open only waits for its turn on the connection.
            let isSlow =
                call.bufferedBytes > 0 && session?.hasSendWindow(call.streamID) == true
                ? isConnectionSlow
                : call.progress.isSlow(
                    holding: bytes, isNetworkBusy: isNetworkBusy || unwritten > 0, at: now)
            guard isSlow else { continue }
            if call.bufferedBytes > 0 {
                dropResponses(of: call)
            } else {
                rejectIncomplete(call, Self.overloaded, httpStatus: 503)
            }
            hasCanceled = true
        }
        return hasCanceled
    }

    func disconnect() { context?.channel.close(promise: nil) }

    /// Closes the connection after its open calls; GOAWAY tells the client that any call in flight was not processed.
    func closeWhenIdle() {
        isDraining = true
        drainStartTime = loop.nowNanoseconds
        sendFinalGoAway()
    }

    var isInReserve: Bool { context.map { loop.reserve.contains($0.channel) } ?? false }

    /// Whether a long-lived call may start; for that, a connection has to leave the reserve, or else is dismissed.
    func admitLongLivedCall() -> Bool {
        if isInReserve, let channel = context?.channel {
            guard loop.memory.admits(connection: 0) else {
                loop.reserve.dismissHost(of: channel)
                closeWhenIdle()
                return false
            }
            loop.reserve.remove(channel)
        }
        return calls.count <= Limits.guaranteedCalls
            || loop.memory.admits(longLived: 0, isLightlyLoaded: true)
    }

    func refuseForMemory(_ call: RPCCall) {
        call.phase = .finished
        session?.reset(call.streamID, NGHTTP2_REFUSED_STREAM)
        loop.memory.shared.record(.streamRefused, client: peer.address)
    }

    private func dropResponses(of call: RPCCall) {
        end(call, .reset)
        // Go clients resume a watch after INTERNAL_ERROR, but not after ENHANCE_YOUR_CALM (ResourceExhausted).
        session?.reset(
            call.streamID, call.kind == .bidi ? NGHTTP2_INTERNAL_ERROR : NGHTTP2_ENHANCE_YOUR_CALM)
        loop.markDirty(self)
    }
}
