// Limits.swift: the limits of client connections, each with its reason.
// Belongs here: numbers. Never here: the code that enforces them.
// Source: Rules.md G12, G13; the other limits bound the memory that one client can use.

/// The limits of each connection, and the limit on their number.
public struct ConnectionLimits: Sendable {
    /// The maximum size of a request message: etcd's 1.5 MiB request limit plus 512 KiB (G12).
    public var receiveMessageBytesMax = 2_097_152
    /// The maximum total size of one request's header names and values.
    public var headerListBytesMax = 65_536
    /// The value of SETTINGS_MAX_CONCURRENT_STREAMS; as in etcd, the setting is omitted if it is `UInt32.max`.
    public var advertisedStreamsMax = UInt32.max
    /// Streams open at once on one connection; more are refused, and the client may retry them.
    public var liveStreamsMax = 16_384
    /// Bytes of incomplete request messages on one connection above which further messages are refused.
    public var partialBytesMax = 64 << 20
    /// Bytes of responses queued on one connection above which new calls are refused; one response may exceed it.
    public var outputBytesMax = 128 << 20
    /// RST_STREAM frames accepted per second for recently opened streams whose response is incomplete.
    public var resetsPerSecondMax = 2_000
    /// PING frames accepted in a second.
    public var pingsPerSecondMax = 200
    /// SETTINGS frames accepted in a second.
    public var settingsPerSecondMax = 50
    /// The minimum interval between a client's pings; an earlier ping counts as a strike (G13).
    public var pingIntervalMinNanoseconds: Int64 = 5_000_000_000
    /// The number of ping strikes at which the connection is closed (G13).
    public var pingStrikesMax = 3
    /// The idle time after which the server sends a keepalive ping (G13); 0 disables keepalive pings.
    public var keepaliveTimeNanoseconds: Int64 = 7_200_000_000_000
    /// The timeout for the acknowledgment of a keepalive ping (G13); 0 means no timeout.
    public var keepaliveTimeoutNanoseconds: Int64 = 20_000_000_000
    /// How long a TLS handshake may take, in nanoseconds.
    public var handshakeTimeoutNanoseconds: Int64 = 10_000_000_000
    /// The timeout for a connection's first bytes, which identify its protocol.
    public var firstByteTimeoutNanoseconds: Int64 = 30_000_000_000
    /// How long a request over HTTP/2, or one message of a stream, may take to arrive, in nanoseconds.
    public var requestTimeoutNanoseconds: Int64 = 120_000_000_000
    /// How long an HTTP/1.1 request may take to arrive, and how long the connection may idle between requests.
    public var httpIdleTimeoutNanoseconds: Int64 = 120_000_000_000
    /// The maximum body size of a plain HTTP request; base64 in JSON makes a message a third larger.
    public var httpBodyBytesMax = 4 << 20
    /// The maximum open connections per listener; `ConnectionAllowance` limits the total of several listeners.
    public var connectionsMax = 20_000

    /// Whether read buffers and the kernel's unsent data are kept small, since both count toward a cgroup's limit.
    public var hasSmallBuffers = false

    /// Makes the default limits.
    public init() {}
}

/// The limits shared by all connections of one event loop.
///
/// Each is at least twice the default limit of one connection, so that one connection cannot exhaust it.
package struct LoopLimits {
    /// The number of open calls above which new calls are refused with a retryable error.
    ///
    /// Connections with fewer than `Limits.fewCalls` calls are still admitted, up to twice this total.
    var callsMax = 100_000
    /// Bytes of queued responses above which slow clients are canceled, however large the memory limit is.
    var outputBytesMax = 256 << 20
    /// Bytes of incomplete requests above which large ones are refused; slow clients are canceled above half of it.
    var partialBytesMax = 128 << 20
    /// Bytes of pipelined HTTP/1.1 requests above which connections that exceed `Limits.pipelinedBytesMin` are closed.
    var pipelinedBytesMax = 32 << 20
}

/// Limits that are not configurable.
enum Limits {
    /// The HTTP/2 receive window of a connection: one round trip's worth at 10 Gbit/s and 0.8 ms.
    static let connectionWindowBytes: Int32 = 1 << 20
    static let streamWindowBytes: UInt32 = 256 << 10
    /// A stream's received bytes are returned to its flow-control window once this many have accumulated.
    static let windowStepBytes = 64 << 10
    /// Bytes that one connection may write per turn before it yields to other connections.
    static let outputBytesPerTurn = 240 << 10
    /// The buffer for one turn's output: `outputBytesPerTurn` plus space for the frame that crosses that limit.
    static let outputBufferBytes = 256 << 10
    /// Output pauses when the channel buffers more than `high` bytes, and resumes below `low`.
    static let channelWaterMarks = (low: 64 << 10, high: 256 << 10)
    /// A call whose buffered bytes rise above `high` is reported drained below `low`.
    static let callWaterMarks = (low: 64 << 10, high: 256 << 10)
    /// The bytes that a client must transfer to count as making progress; this is half of gRPC's initial window.
    static let progressBytesMin = 32 << 10
    /// The maximum size of a connection's read buffer, with and without `ConnectionLimits.hasSmallBuffers`.
    static let readBufferBytesMax = (small: 16 << 10, normal: 64 << 10)
    /// The memory charged per call, in addition to its messages and any unusually long headers.
    static let callBytes = 1536
    /// Calls per connection, and connections per event loop, that are admitted even when memory is exhausted.
    static let guaranteedCalls = 4
    static let guaranteedConnections = 16
    /// The idle time after which a connection without calls may be closed to admit a new connection.
    static let idleNanoseconds: Int64 = 1_000_000_000
    /// The interval in which clients that hold memory are checked for progress while memory is short.
    static let progressCheckNanoseconds: Int64 = 250_000_000
    /// How often a loop with such clients checks whether the process is about to run out of memory.
    static let memoryCheckNanoseconds: Int64 = 25_000_000
    /// Bytes that may be written to a channel before checking how many of them the socket has accepted.
    static let uncheckedBytesMax = 8 << 10
    /// A connection with fewer calls than this is lightly loaded, and is preferred when calls are admitted.
    static let fewCalls = 64
    /// Resets of calls older than this are not rate-limited, because a rapid-reset flood resets calls immediately.
    static let resetCountedNanoseconds: Int64 = 100_000_000
    /// Frames queued in an HTTP/2 session above which an unwritable connection is no longer read.
    static let queuedFramesMax = 1_024
    /// An incomplete message reserves at most this much memory, or twice its received bytes if that is more.
    static let messageReserveBytesMax = 1 << 10
    /// Larger messages are sent uncompressed, since compressing this much blocks an event loop for about 10 ms.
    static let compressibleBytesMax = 1 << 20
    static let decompressChunkBytes = 16 << 10
    /// The maximum length of a percent-encoded status message; longer ones are truncated.
    static let statusMessageBytesMax = 8 << 10
    /// CONTINUATION frames allowed after one HEADERS frame: enough for `headerListBytesMax` in 16 KiB frames.
    static let continuationsMax = 8
    /// PING and SETTINGS acknowledgments that may be queued for a client that does not read.
    static let acknowledgmentsMax = 512
    /// The payload that Go's gRPC clients use only in their bandwidth estimation pings.
    static let goBandwidthPing = UInt64(bigEndian: 0x0204_1010_090E_0707)
    /// The maximum delay of the acknowledgment of a bandwidth estimation ping.
    static let pingHoldNanoseconds: Int64 = 500_000_000
    /// More response bytes than this, queued or sent while a bandwidth ping is held, count as a bulk transfer.
    ///
    /// The transfer then determines when the ping is acknowledged. Less data would not make the client resize its
    /// windows: it grows them after receiving two thirds of a window, which is initially 64 KiB.
    static let pingHoldBytesMax = 32 << 10
    /// Unparsed HTTP/1.1 bytes above which the connection is closed.
    ///
    /// Reading pauses while unparsed bytes are held, so only a client that half-closes with more data pending comes
    /// near this limit.
    static let unparsedBytesMax = 1 << 20
    /// HTTP/1.1 request parts that one connection may process per turn; a request is one part, or two with a body.
    static let requestPartsPerTurn = 16
    /// The delay with which long work yields: just enough for the event loop to find no task due and poll sockets.
    static let turnPauseNanoseconds: Int64 = 50_000
    /// Bytes of pipelined HTTP/1.1 requests that a connection may always queue: enough for a few requests.
    static let pipelinedBytesMin = 4 << 10
    /// How long the rest of an HTTP/1.1 request with oversized headers is read and discarded after the response.
    static let headerDiscardNanoseconds: Int64 = 500_000_000
    static let settingsPerFrameMax = 32
    /// The most decrypted bytes that `TLSHandler` passes to the next handler at once.
    static let plaintextBytesMax = 128 << 10
    /// The minimum interval between checks for changed certificate files.
    static let certificateCheckNanoseconds: Int64 = 1_000_000_000
    /// Warnings about an expiring certificate or files that cannot be loaded are repeated daily.
    static let certificateReportNanoseconds: Int64 = 86_400_000_000_000
    /// The kernel lowers this to `net.core.somaxconn`, so that this setting decides, as it does for etcd.
    static let acceptBacklog = Int32.max
    /// How long accepting pauses after running out of file descriptors; ten retries per second are cheap.
    static let acceptPauseNanoseconds: Int64 = 100_000_000
    /// The minimum interval between reports of a shortage of descriptors or call slots, which may last for hours.
    static let shortageReportNanoseconds: Int64 = 10_000_000_000
    /// The timeout for writing the remaining output of a closing connection.
    static let finalWriteNanoseconds: Int64 = 20_000_000_000
    /// How long open calls may take to finish once a listener starts draining.
    static let drainTimeoutNanoseconds: Int64 = 2_000_000_000
    /// How long a client may take to acknowledge the GOAWAY of a draining connection.
    static let goAwayAckNanoseconds: Int64 = 300_000_000
    /// How long a drain waits for clients to disconnect after the last response, since requests may be in flight.
    static let disconnectGraceNanoseconds: Int64 = 10_000_000
    /// The minimum interval between checks of call deadlines.
    static let deadlineStepNanoseconds: UInt64 = 2_000_000
    /// The longest supported timeout of a call, 100 years; longer ones are shortened to this.
    static let deadlineNanosecondsMax: UInt64 = 100 * 365 * 86_400 * 1_000_000_000
}
