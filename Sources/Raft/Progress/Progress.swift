// Progress.swift: the leader's replication state for one other member.
// Belongs here: that state and its transitions. Never here: messages (RaftNode+Replication.swift).
// Source: Raft paper figure 2 (nextIndex, matchIndex); states as in thesis §10.2.1 and §5.1.
//
//   probe ──more accepted──▶ replicate ──rejected──▶ probe      any ──disconnected──▶ probe
//   probe, replicate ──entries not in memory──▶ load ──loaded──▶ as before
//   probe, replicate ──entries compacted──▶ snapshot ──accepted──▶ replicate

struct Progress: Sendable {
    enum Mode: Equatable, Sendable {
        /// One append at a time, to find where the logs diverge; paused while an append awaits its response.
        case probe(isPaused: Bool)
        /// Pipelined appends, as many as the in-flight window allows.
        case replicate
        /// Paused while the node's caller loads the entries from disk.
        ///
        /// The previous mode resumes afterward, with its window intact. Otherwise a member that lags behind the
        /// in-memory log would get only one append per round trip.
        case load(isProbe: Bool)
        /// The entries that the member needs are compacted, so the member is offered a snapshot.
        case snapshot
    }

    let member: MemberID

    var mode = Mode.probe(isPaused: false)

    /// The last index known to match the member's durable log; within a term, only a disconnect lowers it.
    private(set) var match = LogIndex.zero

    /// The next entry to send; always after `match`.
    private(set) var next: LogIndex

    /// The result of `takeStallProbe`: the last entry sent or, in probe mode, the one before the probe's entries.
    private(set) var lastSent = EntryID.zero

    /// The commit index last sent.
    var sentCommit = LogIndex.zero

    /// The newest read round that the member acknowledged.
    var ackedRound = ReadRound.zero

    /// Set when `match` did not advance during a whole heartbeat interval.
    private var isStalled = false
    private var matchAtHeartbeat = LogIndex.zero

    /// When the leader last heard from the member, in `LeaderState.ticks`.
    var lastContact = 0

    /// Whether the leader heard from the member since the last quorum check.
    var isActive = false

    /// Whether the leader heard from the member between the last two quorum checks.
    var wasActive = false

    /// The index of the entry that removed the member; nil while the member is in the configuration.
    var removalIndex: LogIndex?

    var window: InflightWindow

    init(member: MemberID, next: LogIndex, limits: Limits) {
        self.member = member
        self.next = next
        window = InflightWindow(
            appendsMax: limits.inflightAppendsMax, bytesMax: limits.inflightBytesMax)
    }

    var canSend: Bool {
        switch mode {
        case .probe(let isPaused): !isPaused
        case .replicate: !window.isFull
        case .load, .snapshot: false
        }
    }

    /// Records an acknowledgment; returns whether `match` advanced.
    mutating func accept(match index: LogIndex) -> Bool {
        let didAdvance = index > match
        match = max(match, index)
        next = max(next, index.next)
        window.acknowledge(through: index)
        return didAdvance
    }

    /// Records a sent append, which pauses a probe or takes space in the window.
    mutating func sent(_ entries: [Entry], after previous: EntryID) {
        switch mode {
        case .probe:
            lastSent = previous
            mode = .probe(isPaused: true)
        case .replicate:
            lastSent = entries.last?.id ?? previous
            next = lastSent.index.next
            guard !entries.isEmpty else { return }
            let bytes = entries.reduce(0) { $0 + $1.byteCount }
            window.add(through: lastSent.index, bytes: bytes)
        case .load, .snapshot:
            preconditionFailure("nothing is sent in mode \(mode)")
        }
    }

    /// Returns to probe mode, starting with the entry at `index`.
    mutating func probe(from index: LogIndex) {
        next = max(index, match.next)
        mode = .probe(isPaused: false)
        window.removeAll()
    }

    /// Forgets `match` after a disconnect, because the member may have lost the tail of its log in a disk failure.
    ///
    /// With a stale `match`, the leader would ignore the member's rejections, and heartbeats would make the member
    /// commit different entries at the lost indexes.
    mutating func resetMatch() {
        // Each of the member's connections reports a disconnect; only the first report has a `match` to resume from.
        if match > .zero { next = match.next }
        match = .zero
        mode = .probe(isPaused: false)
        window.removeAll()
    }

    mutating func replicate() {
        next = match.next
        mode = .replicate
        window.removeAll()
    }

    /// Whether the rejection of an append after `previous` still applies, rather than being stale.
    func isCurrentRejection(previous: LogIndex) -> Bool {
        switch mode {
        case .replicate: previous > match
        case .probe: previous.next == next && previous > match
        case .load, .snapshot: false
        }
    }

    /// Marks replication as stalled if `match` has not advanced; called once per heartbeat interval.
    mutating func detectStall() {
        isStalled = match == matchAtHeartbeat
        matchAtHeartbeat = match
    }

    /// Returns the `previous` entry for an empty append that detects lost appends; nil unless replication is stalled.
    ///
    /// Connections are ordered, so the empty append is accepted if the earlier ones were only delayed. Resending the
    /// entries instead would make a slow link slower.
    mutating func takeStallProbe() -> EntryID? {
        switch mode {
        case .probe(isPaused: false), .load, .snapshot: return nil
        case .probe(isPaused: true), .replicate:
            guard isStalled else { return nil }
            isStalled = false
            return lastSent
        }
    }
}
