// Watch.swift: a client's watch and its responses, across all streams on which it was resumed.
// Belongs here: the record. Never here: checking it (Checkers/WatchChecker.swift).
// Source: etcd rpc.proto, WatchCreateRequest and WatchResponse; Rules.md W1 to W21.

/// A watch on a key range, which the client resumes when its stream breaks.
public struct Watch: Hashable, Sendable {
    /// The client's number.
    public var client: Int
    /// The watch's number in violation reports, unique within a history.
    public var number: Int
    /// The keys that are watched.
    public var span: KeySpan
    /// Whether put events are filtered out (W9).
    public var noPut: Bool
    /// Whether delete events are filtered out (W9).
    public var noDelete: Bool
    /// Whether events include the previous key-value pair (W8).
    public var previous: Bool
    /// One attempt per create request, in chronological order.
    public var attempts: [WatchAttempt]
    /// The revision that the last attempt must reach once the cluster is healed and idle; nil for no requirement.
    public var mustReach: Int64?

    /// Creates a watch, by default without attempts.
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
    /// The ID of the member that serves the watch.
    public var member: UInt64
    /// When the create request left the client, in microseconds.
    public var started: UInt64
    /// The first requested revision; 0 starts after the current revision (W4).
    public var startRevision: Int64
    /// The responses in arrival order; a broken stream adds no entry.
    public var receipts: [WatchReceipt]
    /// Whether the client canceled the watch; otherwise only a compaction may cancel it on an open stream.
    public var isCancelRequested = false

    /// Creates an attempt, by default without responses.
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
    /// The kind and payload of a response.
    public enum Content: Hashable, Sendable {
        /// The watch was created.
        case created
        /// Events; `fragment` is true if the response continues in the next message (W12).
        case events([WatchEvent], fragment: Bool)
        /// All events up to the header's revision have been sent, for this watch or, after a progress request, for
        /// every watch on the stream (W14 to W16).
        case progress
        /// The watch was canceled; `compactRevision` is 0 unless its next revision was compacted (W6).
        case canceled(compactRevision: Int64)
    }

    /// The arrival time, in microseconds.
    public var at: UInt64
    /// The header's revision; 0 if a compaction canceled the watch.
    public var revision: Int64
    /// The kind and payload.
    public var content: Content

    /// Creates a record of a response.
    public init(at: UInt64, revision: Int64, _ content: Content) {
        self.at = at
        self.revision = revision
        self.content = content
    }
}

/// A change that a watch reported.
public struct WatchEvent: Hashable, Sendable {
    /// A put or a delete.
    public enum Change: Hashable, Sendable {
        /// The key was written.
        case put(KeyValue)
        /// The key was deleted; the event has only the key and the revision (W8).
        case delete(key: [UInt8], modRevision: Int64)
    }

    /// The put or delete.
    public var change: Change
    /// The previous key-value pair, if requested and not yet compacted.
    public var previous: KeyValue?

    /// Creates an event.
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
