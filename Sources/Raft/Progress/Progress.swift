// Progress.swift: what a leader knows of one other member.
// Belongs here: the state of replication to it. Never here: messages (RaftNode+Replication.swift).
// Source: Raft paper figure 2 (nextIndex, matchIndex); states as in thesis §10.2.1 and §5.1.
//
//   probe ──more accepted──▶ replicate      any ──disconnected, rejected──▶ probe
//   probe, replicate ──entries not held──▶ load ──loaded──▶ as before
//   probe, replicate ──entries compacted──▶ snapshot ──accepted──▶ replicate

/// What a leader knows of one other member.
struct Progress: Sendable {
    /// How entries are sent to the member.
    enum Mode: Equatable, Sendable {
        /// One message at a time, to find where the logs part; nothing while one is unanswered.
        case probe(isPaused: Bool)
        /// As many messages as the window allows.
        case replicate
        /// The caller is reading entries from its disk; nothing is sent.
        ///
        /// Afterwards a probe is one again, and other entries follow those under way: a member that lags by more than
        /// memory holds would else get one message in each round trip.
        case load(isProbe: Bool)
        /// The log has no longer what the member needs, and the member is told so.
        case snapshot
    }

    let member: MemberID

    var mode = Mode.probe(isPaused: false)

    /// The member's log equals ours through here, and is on its disk; falls when it was away, and else never in a term.
    private(set) var match = LogIndex.zero

    /// The next entry to send; always after `match`.
    private(set) var next: LogIndex

    /// The entry after which the member answers for all that was sent: the last one sent, or the one before a probe.
    private(set) var lastSent = EntryID.zero

    /// The commit index last sent.
    var sentCommit = LogIndex.zero

    /// The newest round of heartbeats it answered.
    var ackedRound = ReadRound.zero

    /// Set when a whole heartbeat interval brought no acknowledgement.
    private var isStalled = false
    private var matchAtHeartbeat = LogIndex.zero

    /// When it was last heard from, in `LeaderState.ticks`.
    var lastContact = 0

    /// Whether it was heard from since the last check of the quorum.
    var isActive = false

    /// Whether it was heard from between the last two checks.
    var wasActive = false

    /// The entry that removed the member from the configuration; nil while it is in it.
    var removalIndex: LogIndex?

    var window: InflightWindow

    init(member: MemberID, next: LogIndex, limits: Limits) {
        self.member = member
        self.next = next
        window = InflightWindow(
            appendsMax: limits.inflightAppendsMax, bytesMax: limits.inflightBytesMax)
    }

    /// Whether an append may be sent now.
    var canSend: Bool {
        switch mode {
        case .probe(let isPaused): !isPaused
        case .replicate: !window.isFull
        case .load, .snapshot: false
        }
    }

    /// Notes an acknowledgement; false if it told nothing new.
    mutating func accept(match index: LogIndex) -> Bool {
        let didAdvance = index > match
        match = max(match, index)
        next = max(next, index.next)
        window.acknowledge(through: index)
        return didAdvance
    }

    /// Notes that entries were sent, which uses up the window or the probe.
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

    /// Goes back to finding out what the member has, starting with the entry `next`.
    mutating func probe(from index: LogIndex) {
        next = max(index, match.next)
        mode = .probe(isPaused: false)
        window.removeAll()
    }

    /// Has a member prove anew what it has: it was away, and may have lost the end of its log with a disk.
    ///
    /// Else it would reject what follows on entries that count as its own, and be told by heartbeats that others in
    /// their place are committed.
    mutating func resetMatch() {
        // Its connections break one after the other: only the first time there is something to begin with.
        if match > .zero { next = match.next }
        match = .zero
        mode = .probe(isPaused: false)
        window.removeAll()
    }

    /// Starts to send without waiting for answers.
    mutating func replicate() {
        next = match.next
        mode = .replicate
        window.removeAll()
    }

    /// Whether a rejection of an append after `previous` is about the last one we sent.
    func isCurrentRejection(previous: LogIndex) -> Bool {
        switch mode {
        case .replicate: previous > match
        case .probe: previous.next == next && previous > match
        case .load, .snapshot: false
        }
    }

    /// Suspects, once per heartbeat interval, that what was sent is lost if nothing was accepted.
    mutating func detectStall() {
        isStalled = match == matchAtHeartbeat
        matchAtHeartbeat = match
    }

    /// After which entry to send an append without any, if what was sent to a member that is alive may be lost.
    ///
    /// Connections keep the order, so it is answered behind what is merely slow; entries sent again would make a slow
    /// way slower.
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
