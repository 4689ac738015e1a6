// Watch.swift: a watch of one client with all it received, over every stream it was resumed on.
// Belongs here: the record. Never here: whether it is right (Checkers/WatchChecker.swift).
// Source: etcd rpc.proto, WatchCreateRequest and WatchResponse; Rules.md W1 to W21.

/// A client's wish to see the changes of a span, kept up over broken streams.
public struct Watch: Hashable, Sendable {
    /// Who watches.
    public var client: Int
    /// The watch's number, by which violations name it; each is used once in a history.
    public var number: Int
    /// The keys that are watched.
    public var span: KeySpan
    /// No puts are wanted (W9).
    public var noPut: Bool
    /// No deletes are wanted (W9).
    public var noDelete: Bool
    /// Events show what was there before (W8).
    public var previous: Bool
    /// One for each stream on which it was created, in order of time.
    public var attempts: [WatchAttempt]
    /// At the end of the run, with the cluster healed and quiet, everything up to here must have
    /// arrived on the last attempt; nil where nothing is promised.
    public var mustReach: Int64?

    /// A watch that nothing has come for, unless attempts are given.
    public init(
        client: Int, number: Int, span: KeySpan, noPut: Bool = false, noDelete: Bool = false,
        previous: Bool = false, attempts: [WatchAttempt] = [], mustReach: Int64? = nil
    ) {
        self.client = client
        self.number = number
        self.span = span
        self.noPut = noPut
        self.noDelete = noDelete
        self.previous = previous
        self.attempts = attempts
        self.mustReach = mustReach
    }
}

/// A watch on one stream.
public struct WatchAttempt: Hashable, Sendable {
    /// The member that serves it.
    public var member: UInt64
    /// When the create request left the client, in microseconds.
    public var started: UInt64
    /// The first revision that is wanted; 0 for "from now" (W4).
    public var startRevision: Int64
    /// What came, in the order it came; a broken stream just ends.
    public var receipts: [WatchReceipt]
    /// The client has asked for its end; else only a compaction ends a watch whose stream goes on.
    public var isCancelRequested = false

    /// An attempt; nothing has come unless receipts are given.
    public init(
        member: UInt64, started: UInt64, startRevision: Int64, receipts: [WatchReceipt] = []
    ) {
        self.member = member
        self.started = started
        self.startRevision = startRevision
        self.receipts = receipts
    }
}

/// One WatchResponse.
public struct WatchReceipt: Hashable, Sendable {
    /// What a response is about.
    public enum Content: Hashable, Sendable {
        /// The watch exists.
        case created
        /// `fragment` is true where more of the same response follows (W12).
        case events([WatchEvent], fragment: Bool)
        /// All events up to the header's revision have been sent, for this watch or, asked for by
        /// hand, for each watch of the stream (W14 to W16).
        case progress
        /// The end; `compactRevision` is 0 unless compaction overtook the watch (W6).
        case canceled(compactRevision: Int64)
    }

    /// When it arrived, in microseconds.
    public var at: UInt64
    /// The header's revision; 0 in a cancel for compaction.
    public var revision: Int64
    /// What it is about.
    public var content: Content

    /// A response.
    public init(at: UInt64, revision: Int64, _ content: Content) {
        self.at = at
        self.revision = revision
        self.content = content
    }
}

/// A change that a watch reported.
public struct WatchEvent: Hashable, Sendable {
    /// What became of the key.
    public enum Change: Hashable, Sendable {
        /// It was written.
        case put(KeyValue)
        /// A delete says only which key, and when (W8).
        case delete(key: [UInt8], modRevision: Int64)
    }

    /// What happened.
    public var change: Change
    /// What was there before, where it was asked for and is still known.
    public var previous: KeyValue?

    /// A change, with what was there before if that is told.
    public init(_ change: Change, previous: KeyValue? = nil) {
        self.change = change
        self.previous = previous
    }

    /// The key that changed.
    public var key: [UInt8] {
        switch change {
        case .put(let keyValue): keyValue.key
        case .delete(let key, _): key
        }
    }

    /// The revision of the change.
    public var revision: Int64 {
        switch change {
        case .put(let keyValue): keyValue.modRevision
        case .delete(_, let revision): revision
        }
    }
}
