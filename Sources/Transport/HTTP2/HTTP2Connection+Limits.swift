// HTTP2Connection+Limits.swift: the conditions under which the server ends calls and connections.
// Belongs here: deadlines, keepalive, flood protection, draining. Never here: the values (Limits.swift), counting ping
// strikes (PingPolicy.swift). Source: Rules.md G13.

import CNGHTTP2
internal import Calls
import NIOCore

extension HTTP2Connection {
    // MARK: Deadlines

    /// Sets a call's deadline; if it has already passed, fails the call and returns false.
    func setDeadline(of call: RPCCall, after timeout: UInt64) -> Bool {
        guard timeout > 0 else {
            abandon(call, .deadlineExceeded, .deadline)
            return false
        }
        // `channelRead` has just updated `lastReadNanoseconds`, so no clock read is needed.
        let deadline = UInt64(lastReadNanoseconds) + timeout
        call.deadline = deadline
        loop.arm(deadline)
        return true
    }

    /// Fails the calls whose deadline or request timeout has passed, and returns the next deadline.
    func expireCalls(at now: UInt64) -> UInt64 {
        var next = UInt64.max
        var expired: [RPCCall] = []
        var late: [RPCCall] = []
        for call in calls where call.phase == .open {
            let deadline = call.deadline ?? .max
            let arrival = arrivalDeadline(of: call, at: now)
            if deadline <= now {
                expired.append(call)
            } else if arrival <= now {
                late.append(call)
            } else {
                next = min(next, deadline, arrival)
            }
        }
        for call in expired where call.phase == .open {
            let status = call.isStarted ? loop.rpc.deadlineStatus(of: call) : .deadlineExceeded
            abandon(call, status, .deadline)
        }
        for call in late where call.phase == .open {
            let text = "the request did not arrive in time"
            rejectIncomplete(call, RPCStatus(.deadlineExceeded, text), httpStatus: 408)
        }
        return next
    }

    func armRequestTimeout() {
        loop.arm(UInt64(lastReadNanoseconds + limits.requestTimeoutNanoseconds))
    }

    /// The time by which a call's incomplete request or stream message must arrive; `max` if there is none.
    private func arrivalDeadline(of call: RPCCall, at now: UInt64) -> UInt64 {
        let isStream = call.kind == .bidi
        guard isStream ? !call.reader.isBetweenMessages : !call.isRemoteClosed else { return .max }
        // The timeout does not run while the server withholds flow-control window.
        let since =
            call.mayReceive ? UInt64(isStream ? call.messageStartTime : call.startNanoseconds) : now
        return since + UInt64(limits.requestTimeoutNanoseconds)
    }

    func rejectIncomplete(_ call: RPCCall, _ status: RPCStatus, httpStatus: Int) {
        if call.http == nil {
            abandon(call, status)
        } else {
            respondHTTP(call, HTTPResponse(status: httpStatus))
        }
    }

    // MARK: Floods

    func pingReceived(_ payload: UInt64) {
        let now = lastReadNanoseconds
        // While responses flow, Go clients ping once per round trip to estimate bandwidth, thousands of times per
        // second over loopback. These pings are not rate limited, because the responses bound their number.
        if pingPolicy.hasSentSincePing {
            pingPolicy.resetStrikes(at: now)
            if payload == Limits.goBandwidthPing, heldPing == nil {
                let isFlowing = bufferedBytes > Limits.pingHoldBytesMax || missingPartBytes > 0
                heldPing = (payload: payload, arrival: now, measuresFlow: isFlowing)
                loop.holdPing(of: self)
            } else {
                acknowledgePing(payload)
            }
            return
        }
        guard admitPing() else { return }
        acknowledgePing(payload)
        // etcd's TLS listener enforces no minimum ping interval, so TLS clients are exempt here too.
        let isAllowed =
            peer.isTLS
            || pingPolicy.allows(at: now, hasOpenStreams: !calls.isEmpty, limits: limits)
        if !isAllowed { disconnect("pings more often than allowed", "too_many_pings") }
    }

    func pingAckReceived() {
        if admitPing() { sendFinalGoAway() }
    }

    private func admitPing() -> Bool {
        let isAdmitted = pings.admit(at: lastReadNanoseconds, max: limits.pingsPerSecondMax)
        if !isAdmitted { disconnect("too many pings in a second", "too_many_pings") }
        return isAdmitted
    }

    /// The client's initial flow-control window for a stream.
    ///
    /// Go clients double their window if two thirds of it arrive between a ping and its ack at a new peak rate. During
    /// a bulk transfer the ack is therefore held back until a whole window of data has been sent.
    var clientWindowBytes: Int {
        guard let session else { return 0 }
        return Int(
            nghttp2_session_get_remote_settings(
                session.pointer, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE))
    }

    /// Queues the ack of the held ping; returns false if no ping is held.
    @discardableResult
    func acknowledgeHeldPing() -> Bool {
        guard let ping = heldPing else { return false }
        heldPing = nil
        acknowledgePing(ping.payload)
        return true
    }

    private func acknowledgePing(_ payload: UInt64) {
        guard let session, session.acknowledgePing(payload) != 0 else { return }
        disconnect("too many ping acknowledgments are unread", "too_many_pings")
    }

    func settingsReceived() {
        if !settings.admit(at: lastReadNanoseconds, max: limits.settingsPerSecondMax) {
            disconnect("too many settings in a second", "too_many_settings")
        }
    }

    /// - Parameter call: the call whose stream was reset; nil if the server had already closed the stream.
    func resetReceived(_ call: RPCCall?) {
        // Count only resets of young calls: a client that shuts down may cancel thousands of older calls at once.
        guard let call, lastReadNanoseconds - call.startNanoseconds < Limits.resetCountedNanoseconds
        else {
            return
        }
        // Go clients reset the stream of each one-shot lease keepalive after reading its response. Such resets are not
        // counted, because a flood resets streams without waiting for responses.
        if call.sentBytes > 0, call.bufferedBytes == 0 { return }
        if !resets.admit(at: lastReadNanoseconds, max: limits.resetsPerSecondMax) {
            disconnect("too many resets in a second", "too_many_resets")
        }
    }

    private func disconnect(_ reason: String, _ debugText: StaticString) {
        guard !closesAfterFlush else { return }
        loop.reportFailure(.enhanceYourCalm(peer: peer.address, reason: reason))
        session?.goAway(NGHTTP2_ENHANCE_YOUR_CALM, debugText: debugText)
        closesAfterFlush = true
    }

    // MARK: Server keepalive

    // The tasks hold the connection strongly until `tearDown` cancels them: one weak reference
    // would move its reference count to a side table and make every retain on the hot path slow.
    func scheduleKeepalive(after nanoseconds: Int64) {
        guard limits.keepaliveTimeNanoseconds > 0 else { return }
        keepaliveTask = loop.eventLoop.scheduleTask(in: .nanoseconds(nanoseconds)) {
            self.keepaliveDue()
        }
    }

    private func keepaliveDue() {
        guard let session, !isTornDown else { return }
        let idleTime = loop.nowNanoseconds - lastReadNanoseconds
        guard idleTime >= limits.keepaliveTimeNanoseconds else {
            scheduleKeepalive(after: limits.keepaliveTimeNanoseconds - idleTime)
            return
        }
        session.ping()
        loop.markDirty(self)
        guard limits.keepaliveTimeoutNanoseconds > 0 else {
            return scheduleKeepalive(after: limits.keepaliveTimeNanoseconds)
        }
        let pingTime = loop.nowNanoseconds
        keepaliveTask = loop.eventLoop.scheduleTask(
            in: .nanoseconds(limits.keepaliveTimeoutNanoseconds)
        ) {
            self.keepaliveAckDue(pingTime)
        }
    }

    private func keepaliveAckDue(_ pingTime: Int64) {
        guard !isTornDown else { return }
        guard lastReadNanoseconds < pingTime else {
            scheduleKeepalive(after: limits.keepaliveTimeNanoseconds)
            return
        }
        loop.reportFailure(
            .connectionTimedOut(peer: peer.address, phase: "no response to a keepalive ping"))
        context?.close(promise: nil)
    }

    // MARK: Drain

    /// Sends GOAWAY, and closes the connection once the open calls have ended.
    ///
    /// Long-lived calls are ended first, so that their clients retry on another member.
    func drain() {
        guard let session, !isDraining, !closesAfterFlush else { return }
        isDraining = true
        drainStartTime = loop.nowNanoseconds
        for call in calls where call.phase == .open {
            if let stream = call.http?.stream {
                loop.http.stopping(stream)
            } else if isLongLived(call) {
                // After "stopped", a watch would silently wait for a server, although none may have a leader.
                let lacksLeader = call.metadata.hasLeader && loop.diversion.lacksLeader
                abandon(
                    call,
                    lacksLeader ? RPCStatus(.unavailable, "etcdserver: no leader") : Self.stopped)
            }
        }
        // GOAWAY is sent twice, so that streams opened before the client saw the first one are still served. The ping's
        // ack proves that the client has seen it.
        nghttp2_submit_shutdown_notice(session.pointer)
        session.ping()
        loop.markDirty(self)
    }

    /// Whether the call may stay open indefinitely, like a watch.
    func isLongLived(_ call: RPCCall) -> Bool {
        call.methodIndex >= 0 && methods.areLongLived[call.methodIndex]
    }

    /// The status that etcd returns while shutting down.
    static var stopped: RPCStatus { RPCStatus(.unavailable, "etcdserver: server stopped") }

    /// Whether shutdown should wait: short-lived calls are running or may still arrive, or responses are unwritten.
    var isBusy: Bool {
        if calls.contains(where: { $0.isRemoteClosed && !isLongLived($0) }) { return true }
        // Calls sent before the client saw GOAWAY may be in flight; closing now would leave their outcome unknown.
        if isDraining, !hasSentFinalGoAway,
            loop.nowNanoseconds - drainStartTime < Limits.goAwayAckNanoseconds
        {
            return true
        }
        return (context?.channel.unwrittenBytes ?? 0) > 0
    }

    func sendFinalGoAway() {
        guard isDraining, !hasSentFinalGoAway, let session else { return }
        hasSentFinalGoAway = true
        session.goAway(NGHTTP2_NO_ERROR, debugText: "graceful_stop")
        if !isInSession { loop.markDirty(self) }
        finishDrainIfIdle()
    }

    func finishDrainIfIdle() {
        guard hasSentFinalGoAway, calls.isEmpty else { return }
        closesAfterFlush = true
        if !isInSession { loop.markDirty(self) }
    }
}
