// Limits.swift: every bound of a connection, with its reason.
// Belongs here: numbers. Never here: the code that enforces them.
// Source: Rules.md G12, G13; the rest is chosen so that one client costs a bounded amount of
// memory.

/// The bounds of one connection, and of how many there are.
public struct ConnectionLimits: Sendable {
    /// The greatest request message; etcd's 1.5 MiB request limit plus 512 KiB (G12).
    public var receiveMessageBytesMax = 2_097_152
    /// The greatest sum of names and values of one request's headers.
    public var headerListBytesMax = 65_536
    /// What SETTINGS_MAX_CONCURRENT_STREAMS says; the greatest value is not sent, as etcd does.
    public var advertisedStreamsMax = UInt32.max
    /// Streams open at once on one connection; more are refused, and the client may retry them.
    public var liveStreamsMax = 16_384
    /// Bytes of incomplete request messages of one connection; above it further messages are
    /// refused.
    public var partialBytesMax = 64 << 20
    /// Bytes of answers waiting for one connection; above it new calls are refused.
    ///
    /// A single answer may be larger: it was asked for.
    public var outputBytesMax = 128 << 20
    /// RST_STREAM frames accepted in a second for young streams without a whole answer.
    public var resetsPerSecondMax = 2_000
    /// PING frames accepted in a second.
    public var pingsPerSecondMax = 200
    /// SETTINGS frames accepted in a second.
    public var settingsPerSecondMax = 50
    /// The shortest time between a client's pings, in nanoseconds; sooner is a strike (G13).
    public var pingIntervalMinNanoseconds: Int64 = 5_000_000_000
    /// The strike that ends the connection (G13).
    public var pingStrikesMax = 3
    /// Silence after which the server pings, in nanoseconds (G13); 0 is never.
    public var keepaliveTimeNanoseconds: Int64 = 7_200_000_000_000
    /// How long the answer to the server's ping may take, in nanoseconds (G13); 0 is for ever.
    public var keepaliveTimeoutNanoseconds: Int64 = 20_000_000_000
    /// How long a TLS handshake may take, in nanoseconds.
    public var handshakeTimeoutNanoseconds: Int64 = 10_000_000_000
    /// How long the first bytes that tell the protocol may take, in nanoseconds.
    public var firstByteTimeoutNanoseconds: Int64 = 30_000_000_000
    /// How long a request over HTTP/2, or one message of a stream, may take to arrive, in nanoseconds.
    public var requestTimeoutNanoseconds: Int64 = 120_000_000_000
    /// How long an HTTP/1.1 request may take to arrive, and the next one to begin, in nanoseconds.
    public var httpIdleTimeoutNanoseconds: Int64 = 120_000_000_000
    /// The greatest body of a plain HTTP request; base64 in JSON makes a message a third larger.
    public var httpBodyBytesMax = 4 << 20
    /// Connections open at once per listener; `ConnectionAllowance` bounds those of several together.
    public var connectionsMax = 20_000

    /// Whether read buffers, and unsent data in the kernel, are kept small: a cgroup counts both.
    public var hasSmallBuffers = false

    /// Makes the default limits.
    public init() {}
}

/// The bounds of all connections of one event loop together.
///
/// Each is a multiple of what one connection may have, so that none takes it all.
package struct LoopLimits {
    /// Calls open at once; more are refused, and may be retried.
    ///
    /// Connections with few calls may have more, until there are twice as many.
    var callsMax = 100_000
    /// Bytes of answers that wait for their clients; above it those of clients that hardly read are dropped.
    var outputBytesMax = 256 << 20
    /// Bytes of answers above which the greatest are dropped, whoever reads them.
    ///
    /// One turn may answer hundreds of lists at once, and their clients must have the time to read.
    var burstBytesMax: Int { 2 * outputBytesMax }
    /// Bytes of incomplete requests; above it the greatest of them are refused.
    var partialBytesMax = 128 << 20
    /// Bytes of requests over HTTP/1.1 that wait for the answers to those before them; above it connections with more
    /// than `Limits.pipelinedBytesMin` of them are closed.
    var pipelinedBytesMax = 32 << 20
}

/// Bounds that are not for configuration.
enum Limits {
    /// The HTTP/2 receive window of a connection: one round trip's worth at 10 Gbit/s and 0.8 ms.
    static let connectionWindowBytes: Int32 = 1 << 20
    /// The HTTP/2 receive window of a stream.
    static let streamWindowBytes: UInt32 = 256 << 10
    /// Received bytes are given back to the sender's window in steps of at least this many.
    static let windowStepBytes = 64 << 10
    /// Bytes one connection hands to the socket in one turn; then the other connections have
    /// theirs.
    static let outputBytesPerTurn = 240 << 10
    /// The buffer for one turn's output, with room for the frame that reaches the bound.
    static let outputBufferBytes = 256 << 10
    /// Bytes in the channel above which no more are produced, and below which production goes on.
    static let channelWaterMarks = (low: 64 << 10, high: 256 << 10)
    /// A call whose buffered bytes rise above `high` is reported drained below `low`.
    static let callWaterMarks = (low: 64 << 10, high: 256 << 10)
    /// A client that takes less than this of its answers in a second hardly reads; half of the window that
    /// gRPC's clients begin with.
    static let readBytesPerSecondMin = 32 << 10
    /// What a connection is charged: its channel, a read buffer and an HTTP/2 session; TLS adds the second number.
    static let connectionBytes = (plain: 32 << 10, tls: 16 << 10)
    /// What a call is charged beside its messages and unusually long headers.
    static let callBytes = 1536
    /// Calls of a connection, and connections of an event loop, that are admitted however little memory is left.
    static let guaranteedCalls = 4
    static let guaranteedConnections = 16
    /// A connection without calls may be closed for a new one after it has sent nothing for so long.
    static let idleNanoseconds: Int64 = 1_000_000_000
    /// The interval in which clients that hold memory are checked for progress while memory is short.
    static let progressCheckNanoseconds: Int64 = 250_000_000
    /// Bytes written to a channel after which it is asked how many of them the socket has taken.
    static let uncheckedBytesMax = 8 << 10
    /// A connection with fewer calls than this keeps nobody out.
    static let fewCalls = 64
    /// Calls that were open for this long may be reset as often as their client likes: floods reset at once.
    static let resetCountedNanoseconds: Int64 = 100_000_000
    /// Frames waiting in a session above which no more are read from an unwritable connection.
    static let queuedFramesMax = 1_024
    /// Memory reserved at once for a message whose declared length has not arrived yet.
    static let messageReserveBytesMax = 1 << 10
    /// Greater messages are sent as they are, also to clients that compress: this takes some 10 ms of an event loop.
    static let compressibleBytesMax = 1 << 20
    /// A compressed message is unpacked in parts of this size.
    static let decompressChunkBytes = 16 << 10
    /// The longest percent-encoded status message; the rest is cut off.
    static let statusMessageBytesMax = 8 << 10
    /// CONTINUATION frames after one HEADERS frame: enough for `headerListBytesMax` in 16 KiB
    /// frames.
    static let continuationsMax = 8
    /// Acknowledgements of PING and SETTINGS waiting for a client that does not read.
    static let acknowledgmentsMax = 512
    /// What Go's clients send in the pings by which they measure the bandwidth, and in no others.
    static let goBandwidthPing = UInt64(bigEndian: 0x0204_1010_090E_0707)
    /// The longest that the answer to such a ping is held back, in nanoseconds.
    static let pingHoldNanoseconds: Int64 = 500_000_000
    /// Bytes sent since the ping, or waiting, up to which its answer is held back.
    ///
    /// With fewer the client leaves its windows as they are: it widens them after two thirds of one, which is
    /// 64 KiB at first.
    static let pingHoldBytesMax = 32 << 10
    /// Bytes that the parser of HTTP/1.1 has not been given or not taken yet; above it the connection is closed.
    ///
    /// Nothing is read while there are any. So few clients come near it: those that half-close behind more of them.
    static let unparsedBytesMax = 1 << 20
    /// Parts of requests over HTTP/1.1 that one connection has looked at before the others have their turn.
    ///
    /// A request is one, or two if it has a body.
    static let requestPartsPerTurn = 16
    /// How long work pauses that lets others in between: enough for the event loop to see that nothing is due now.
    static let turnPauseNanoseconds: Int64 = 50_000
    /// So much may wait behind an answer over HTTP/1.1 whatever other connections hold: a few requests.
    static let pipelinedBytesMin = 4 << 10
    /// How long the rest of an HTTP/1.1 request whose headers are too long is read, and dropped, once it is answered.
    static let headerDiscardNanoseconds: Int64 = 500_000_000
    /// Settings in one SETTINGS frame.
    static let settingsPerFrameMax = 32
    /// Plaintext handed to the next handler at once.
    static let plaintextBytesMax = 128 << 10
    /// Changed certificate files are looked for no more often than this.
    static let certificateCheckNanoseconds: Int64 = 1_000_000_000
    /// A certificate that runs out, and files that can't be loaded, are told of again each day.
    static let certificateReportNanoseconds: Int64 = 86_400_000_000_000
    /// Connections waiting to be accepted.
    static let acceptBacklog: Int32 = 4_096
    /// How long none is accepted after the system had no descriptor for one: ten attempts a second cost nothing.
    static let acceptPauseNanoseconds: Int64 = 100_000_000
    /// A lack of descriptors, or of places for calls, is reported no more often than this: it may last for hours.
    static let shortageReportNanoseconds: Int64 = 10_000_000_000
    /// How long the last bytes of a connection may take to be written.
    static let finalWriteNanoseconds: Int64 = 20_000_000_000
    /// How long calls may take to be answered once a listener is drained.
    static let drainTimeoutNanoseconds: Int64 = 2_000_000_000
    /// How long a client may take to tell that it has seen that no more calls are taken.
    static let goAwayAckNanoseconds: Int64 = 300_000_000
    /// How long clients then have to hang up after the last answer was written: requests may be on their way.
    static let disconnectGraceNanoseconds: Int64 = 10_000_000
    /// Deadlines are checked no more often than this.
    static let deadlineStepNanoseconds: UInt64 = 2_000_000
    /// The furthest deadline kept, 100 years: later is never.
    static let deadlineNanosecondsMax: UInt64 = 100 * 365 * 86_400 * 1_000_000_000
}
