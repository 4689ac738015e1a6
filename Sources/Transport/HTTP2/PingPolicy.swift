// PingPolicy.swift: how often a client may ping.
// Belongs here: counting strikes (pings that come too soon). Never here: the GOAWAY (HTTP2Connection+Limits.swift).
// Source: Rules.md G13; grpc proposal A8. A response between two pings resets the strikes, because clients ping to
// estimate bandwidth whenever data flows.

struct PingPolicy {
    private var lastPing: Int64?
    private var strikes = 0
    private var hasSent = false
    /// Bytes of DATA sent since the last ping.
    private(set) var sentBytes = 0

    /// Records that a HEADERS or DATA frame was sent.
    mutating func sent() {
        hasSent = true
    }

    mutating func sent(bytes: Int) {
        sentBytes += bytes
    }

    var hasSentSincePing: Bool { hasSent }

    /// Records a ping that is allowed because a response was sent since the previous ping.
    mutating func resetStrikes(at now: Int64) {
        hasSent = false
        sentBytes = 0
        strikes = 0
        lastPing = now
    }

    /// Records a ping; returns false if the client has reached the strike limit and must be disconnected.
    mutating func allows(at now: Int64, hasOpenStreams: Bool, limits: ConnectionLimits) -> Bool {
        if hasSentSincePing {
            resetStrikes(at: now)
            return true
        }
        defer { lastPing = now }
        guard let lastPing else { return true }
        let interval =
            hasOpenStreams ? limits.pingIntervalMinNanoseconds : limits.keepaliveTimeNanoseconds
        if now - lastPing < interval { strikes += 1 }
        return strikes < limits.pingStrikesMax
    }
}
