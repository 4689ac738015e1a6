// PeerLimits.swift: the limits of peer connections, each with its reason.
// Belongs here: numbers. Never here: the code that enforces them.

package import Calls

/// The limits of peer connections.
public struct PeerLimits: Sendable {
    /// The timeout for the TCP connect.
    public var connectNanoseconds: Int64 = 5_000_000_000
    /// The timeout for TLS and the hello together.
    public var handshakeNanoseconds: Int64 = 5_000_000_000
    /// The timeout for resolving a name that has no cached addresses, not included in the connect timeout.
    ///
    /// A late DNS response is cached for the next attempt.
    public var lookupNanoseconds: Int64 = 5_000_000_000
    /// How long an attempt waits for a fresh DNS response before it uses the cached addresses.
    public var lookupRefreshNanoseconds: Int64 = 2_000_000_000
    /// A side that has sent nothing for this long sends a ping.
    public var pingNanoseconds: Int64 = 2_000_000_000
    /// A connection is closed after receiving nothing for this many consecutive ping intervals.
    ///
    /// Counting timer ticks instead of elapsed time keeps a local stall from being blamed on the peer.
    public var missedPingsMax = 3
    /// How long a link waits for data on a suspect connection before it dials a replacement.
    public var replacementDelayNanoseconds: Int64 = 100_000_000
    /// The maximum frame size: a log batch, a forwarded request, snapshot pages, or a bootstrap response.
    package var frameBytesMax = PerChannel(
        log: 20 << 20, forward: 20 << 20, snapshot: 2 << 20, bootstrap: 1 << 20)
    /// Bytes queued on one connection above which further frames are refused.
    package var queueBytesMax = PerChannel(
        log: 64 << 20, forward: 32 << 20, snapshot: 4 << 20, bootstrap: 4 << 20)
    /// The maximum pending handshakes per listener; beyond it, the oldest is closed.
    public var pendingHandshakesMax = 64
    /// The maximum inbound snapshot connections per listener, and separately the maximum bootstrap connections.
    public var transfersMax = 8
    /// The maximum client connections relayed from the peer port.
    public var relayedClientsMax = 32
    /// The maximum inbound connections per listener, over all channels.
    public var acceptedMax = 256
    /// The delay before a link's second retry, which doubles for each later one; the first retry is immediate.
    public var backoffMinNanoseconds: Int64 = 20_000_000
    /// The longest wait between attempts.
    public var backoffMaxNanoseconds: Int64 = 1_000_000_000
    /// The maximum delay on the log channel while the peer's host is up but the member is down or starting.
    ///
    /// It is short because a member with an empty disk learns of its cluster only from members that dial it.
    public var startingBackoffMaxNanoseconds: Int64 = 200_000_000
    /// The maximum delay after a persistent failure, such as a rejected certificate.
    public var persistentBackoffMaxNanoseconds: Int64 = 10_000_000_000
    /// If a connection lasted this long, losing it resets the backoff, so the link reconnects immediately.
    public var stableNanoseconds: Int64 = 1_000_000_000
    /// The interval in which failed handshakes of one remote address are counted.
    public var failureReportNanoseconds: Int64 = 30_000_000_000
    /// Failed handshakes reported per address, reason and interval; the rest are counted in the next report.
    public var failureReportsMax = 3
    /// The minimum interval between reports of the same dial failure on one link.
    public var linkReportNanoseconds: Int64 = 30_000_000_000

    /// Makes the default limits.
    public init() {}

    /// One number for each channel.
    package struct PerChannel: Sendable {
        package var log: Int
        package var forward: Int
        package var snapshot: Int
        package var bootstrap: Int

        package subscript(channel: PeerChannel) -> Int {
            switch channel {
            case .log: log
            case .forward: forward
            case .snapshot: snapshot
            case .bootstrap: bootstrap
            }
        }
    }
}

/// Limits that are not configurable.
enum PeerBounds {
    /// The approximate size of each buffer of frames that is written to the socket.
    static let writeBytes = 1 << 20
    /// Bytes that one connection may write per turn before it yields to other connections.
    static let writeBytesPerTurn = 8 << 20
    /// Above `high` bytes in the NIO channel, frames stay in the session's queue until it drains below `low`.
    static let channelWaterMarks = (low: 256 << 10, high: 1 << 20)
    /// The read buffer's size, which grows toward `max` while reads fill it.
    static let readBytes = (min: 4 << 10, first: 16 << 10, max: 256 << 10)
    /// The number of keys, such as remote addresses, that a `PeerFailureThrottle` tracks.
    static let failureAddressesMax = 256
    /// Concurrent DNS lookups, one thread each; more than the number of members that can be unreachable at once.
    static let lookupsMax = 16
    /// Host names whose addresses are cached.
    static let namesMax = 256
    static let acceptBacklog: Int32 = 128
}
