// HTTP2Connection+Limits.swift: what ends calls and connections without anybody asking for it.
// Belongs here: deadlines, keepalive, floods, drain. Never here: the numbers (Limits.swift,
// PingPolicy.swift). Source: Rules.md G13.

import CNGHTTP2
internal import Calls
import NIOCore

extension HTTP2Connection {
    // MARK: Deadlines

    /// Sets a call's deadline; false if it has passed already, and the call is answered.
    func setDeadline(of call: RPCCall, after timeout: UInt64) -> Bool {
        guard timeout > 0 else {
            abandon(call, .deadlineExceeded, .deadline)
            return false
        }
        // Headers are read in `channelRead`, which has just looked at the clock.
        let deadline = UInt64(lastReadNanoseconds) + timeout
        call.deadline = deadline
        loop.arm(deadline)
        return true
    }

    /// Ends the calls whose deadline is not after `now`, and returns the next deadline.
    func expireCalls(at now: UInt64) -> UInt64 {
        var next = UInt64.max
        var expired: [RPCCall] = []
        var late: [RPCCall] = []
        for call in calls where call.phase == .open {
            let (deadline, arrival) = (call.deadline ?? .max, arrivalDeadline(of: call, at: now))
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

    /// Has the calls looked at when what is missing of a request is late.
    func armRequestTimeout() {
        loop.arm(UInt64(lastReadNanoseconds + limits.requestTimeoutNanoseconds))
    }

    /// When a request, or a message of a stream, has to be there; never, if none is incomplete.
    private func arrivalDeadline(of call: RPCCall, at now: UInt64) -> UInt64 {
        let isStream = call.kind == .bidi
        guard isStream ? !call.reader.isBetweenMessages : !call.isRemoteClosed else { return .max }
        // A client that is held back cannot send the rest.
        let since = call.mayReceive ? UInt64(isStream ? call.messageStartTime : call.startNanoseconds) : now
        return since + UInt64(limits.requestTimeoutNanoseconds)
    }

    /// Answers a request that is incomplete.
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
        // While answers flow, Go clients measure the bandwidth by a ping each round trip, which on one
        // machine is thousands a second: the answers bound their number.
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
        // etcd serves TLS by a stack that does not count the time between pings.
        let isAllowed =
            peer.isTLS
            || pingPolicy.allows(at: now, hasOpenStreams: !calls.isEmpty, limits: limits)
        if !isAllowed { disconnect("pings more often than allowed", "too_many_pings") }
    }

    /// Our own ping was answered.
    func pingAckReceived() {
        if admitPing() { drainPingAckReceived() }
    }

    private func admitPing() -> Bool {
        let isAdmitted = pings.admit(at: lastReadNanoseconds, max: limits.pingsPerSecondMax)
        if !isAdmitted { disconnect("too many pings in a second", "too_many_pings") }
        return isAdmitted
    }

    /// How much the client takes of a stream before it says that it has.
    ///
    /// Go's clients double it when two thirds of it came between a ping and its answer, faster than ever before. So
    /// in a flow of data the answer follows behind as much.
    var clientWindowBytes: Int {
        guard let session else { return 0 }
        return Int(
            nghttp2_session_get_remote_settings(
                session.pointer, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE))
    }

    /// Queues the answer that was held back; false if there is none.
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

    /// - Parameter call: whose stream it ends; nil if we had closed that already.
    func resetReceived(_ call: RPCCall?) {
        // A client that stops, or has had enough of an answer, ends thousands of calls together.
        guard let call, lastReadNanoseconds - call.startNanoseconds < Limits.resetCountedNanoseconds else {
            return
        }
        // Go's clients end each single keep-alive of a lease so, once they have its answer. What was answered
        // cost its client as much as any call; floods reset what they do not wait for.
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

    // MARK: Keepalive of our own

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

    /// Tells the client to make no more calls, and closes when those there are have ended.
    ///
    /// Calls that may wait for ever are ended first, so that their clients begin them anew elsewhere.
    func drain() {
        guard let session, !isDraining, !closesAfterFlush else { return }
        isDraining = true
        drainStartTime = loop.nowNanoseconds
        for call in calls where call.phase == .open {
            if let stream = call.http?.stream {
                loop.http.stopping(stream)
            } else if isLongLived(call) {
                abandon(call, Self.stopped)
            }
        }
        // Two steps: streams the client opened before it saw the first GOAWAY are still served. The
        // answer to the ping proves that it saw it.
        nghttp2_submit_shutdown_notice(session.pointer)
        session.ping()
        loop.markDirty(self)
    }

    /// Whether the call may wait for ever.
    func isLongLived(_ call: RPCCall) -> Bool {
        call.methodIndex >= 0 && methods.areLongLived[call.methodIndex]
    }

    /// What a server of etcd says that stops.
    static var stopped: RPCStatus { RPCStatus(.unavailable, "etcdserver: server stopped") }

    /// Whether it has calls that will end by themselves, its client may make more, or answers are not written yet.
    var isBusy: Bool {
        if calls.contains(where: { $0.isRemoteClosed && !isLongLived($0) }) { return true }
        // Calls may be on their way, made before the client knew: cut off, it could not tell what became of them.
        if isDraining, !hasSentFinalGoAway,
            loop.nowNanoseconds - drainStartTime < Limits.goAwayAckNanoseconds
        {
            return true
        }
        return (context?.channel.unwrittenBytes ?? 0) > 0
    }

    func drainPingAckReceived() {
        guard isDraining, !hasSentFinalGoAway, let session else { return }
        hasSentFinalGoAway = true
        session.goAway(NGHTTP2_NO_ERROR, debugText: "graceful_stop")
        finishDrainIfIdle()
    }

    func finishDrainIfIdle() {
        guard hasSentFinalGoAway, calls.isEmpty else { return }
        closesAfterFlush = true
        if !isInSession { loop.markDirty(self) }
    }
}
