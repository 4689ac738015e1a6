// LogTypes.swift: the value types of the log's API.
// Belongs here: plain data. Never here: encoding (LogFormat.swift), Raft semantics.
// Indexes, terms and kinds are plain integers on purpose: Storage does not know Raft.

/// One entry of the log as Storage sees it.
public struct LogEntry: Equatable, Sendable {
    /// The entry's index, counted from 1.
    public var index: UInt64
    /// The term of the leader that created the entry; never decreases along the log.
    public var term: UInt64
    /// The payload's type, which is opaque to Storage.
    public var kind: UInt8
    /// The content, at most `LogLimits.payloadBytesMax`.
    public var payload: [UInt8]

    /// Creates an entry.
    public init(index: UInt64, term: UInt64, kind: UInt8, payload: [UInt8]) {
        self.index = index
        self.term = term
        self.kind = kind
        self.payload = payload
    }
}

/// What a member must remember across a restart besides its entries.
public struct LogHardState: Equatable, Sendable {
    /// The newest term seen.
    public var term: UInt64
    /// The member voted for in `term`; 0 for none.
    public var vote: UInt64
    /// An index known to be committed; a hint that may lag, never past the last entry.
    public var commit: UInt64

    /// Creates a hard state; the defaults are those of a new member.
    public init(term: UInt64 = 0, vote: UInt64 = 0, commit: UInt64 = 0) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}

/// The sequence number of a submitted write; once a ticket is reported saved, all earlier writes are durable too.
public struct LogTicket: Hashable, Comparable, Sendable {
    /// Counts from 1 since the log was opened; 0 is before the first.
    public let rawValue: UInt64

    /// Creates a ticket with the given number.
    public init(_ rawValue: UInt64) {
        self.rawValue = rawValue
    }

    /// Whether `a` was issued before `b`.
    public static func < (a: LogTicket, b: LogTicket) -> Bool { a.rawValue < b.rawValue }
}

/// The settings of a log; they do not affect the file format.
public struct LogOptions: Equatable, Sendable {
    /// The size of new segments (the files of the log), a multiple of the sector size.
    public var segmentBytes: Int
    /// The maximum size of the in-memory write queue.
    public var queueBytesMax: Int
    /// The disk space left free for other files when a segment is preallocated before it is needed.
    ///
    /// A segment that a write needs immediately may use this space.
    public var freeBytesKept: UInt64
    /// A random number chosen by the caller and stored permanently in a new log.
    ///
    /// Recovery recognizes the header of each write by the salt. Clients never see it, so they cannot craft a value
    /// that recovery would mistake for a header.
    public var salt: UInt64
    /// Whether a marker file records the newest segment, so that the loss of that segment is detected.
    public var recordsLastSegment = false
    /// Whether a file records how far frames may reach, so that opening reads less; an existing one is always renewed.
    public var recordsBound = false

    /// Creates options; only the salt has no default.
    public init(
        salt: UInt64, segmentBytes: Int = LogLimits.segmentBytes,
        queueBytesMax: Int = LogLimits.queueBytesMax, freeBytesKept: UInt64 = 0
    ) {
        precondition(
            segmentBytes >= LogLimits.segmentBytesMin && segmentBytes < 1 << 31
                && segmentBytes % LogLimits.sectorBytes == 0, "segment of \(segmentBytes) bytes")
        self.segmentBytes = segmentBytes
        self.queueBytesMax = queueBytesMax
        self.freeBytesKept = freeBytesKept
        self.salt = salt
    }
}

/// The result of log recovery.
public struct RecoveredLog: Equatable, Sendable {
    /// The newest saved hard state; all zero if none ever was.
    public var hardState: LogHardState
    /// The first entry that can be read; one past `lastIndex` if there is none.
    public var firstIndex: UInt64
    /// The last entry; `firstIndex - 1` if there is none.
    public var lastIndex: UInt64
    /// The term of the entry before `firstIndex`, 0 at the beginning of the log.
    public var termBeforeFirst: UInt64
    /// The newest saved checkpoint intent, which lists the pages that the checkpoint was about to overwrite.
    public var checkpointIntent: [UInt8]?
    /// The torn write that recovery truncated, if any, for logging.
    public var tornTail: TornTail?
    /// The error that made recovery discard old, already checkpointed segments, if any, for logging.
    public var corruption: StorageError?
}

/// A write that was interrupted by a crash and truncated by recovery; nothing in it had been acknowledged.
public struct TornTail: Equatable, Sendable {
    /// The segment file.
    public var file: String
    /// The offset at which the log was truncated.
    public var offset: UInt64
    /// The size of the interrupted write according to its header.
    public var bytes: UInt64
}

/// How much the log can still accept without allocating disk space.
public struct LogSpace: Equatable, Sendable {
    /// The bytes of records that fit into preallocated space.
    public var preparedBytes: Int
    /// Whether the last attempt to allocate or write found the disk full.
    ///
    /// The caller then refuses requests that grow the store, and uses the preallocated space for all others.
    public var isFull: Bool
    /// Whether a preallocated segment was deleted so that writes can continue on a full copy-on-write file system.
    ///
    /// Until another can be preallocated, the caller should use the remaining space only for work that frees space.
    public var hasReleasedSpare: Bool

    /// Whether `bytes` of records fit into the log; always true unless the disk is full.
    public func canAccept(_ bytes: Int) -> Bool { !isFull || bytes <= preparedBytes }
}
