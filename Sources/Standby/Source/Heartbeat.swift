// Heartbeat.swift: the linearizable reads by which the leader's connection learns the source's revision.
// Belongs here: their times, and when a member counts as hung. Never here: the relay's own (SourceLink.swift).
//
// No timeout distinguishes a hung member from a slow source. While the standby relays, a connection is therefore given
// up once the relay, which dials several members, has had a response to a later heartbeat.

internal import Calls
internal import Etcd
internal import Member

/// At most one probe is open at a time.
struct Heartbeat {
    /// When a probe was sent, and what the standby had then.
    struct Probe {
        let sent: Tick
        let barrier: UInt64
        let revision: Int64

        init(_ store: StandbyStore) {
            sent = store.host.now
            barrier = store.record.barrier
            revision = store.revision
        }
    }

    static let request = RangeRequest.with {
        $0.key = [0]
        $0.countOnly = true
    }.encoded()
    static let intervalMilliseconds: UInt64 = 500
    /// Longer than an election of etcd.
    private static let silenceMilliseconds: UInt64 = 3000
    /// By then, all requests that have waited for this member have timed out.
    static let silenceMillisecondsMax: UInt64 = 10_000

    private var last: Probe
    private var isOpen = false
    private var unconfirmedSince: Tick?
    /// The newest response, until it is taken.
    var response: (probe: Probe, header: ResponseHeader)?
    /// Whether the member wants a login, or refuses linearizable reads.
    var isRefused = false

    init(_ store: StandbyStore) { last = Probe(store) }

    /// Returns whether the caller has to send a probe now.
    mutating func beginIfDue(_ store: StandbyStore) -> Bool {
        let probe = Probe(store)
        guard !isOpen,
            probe.sent.since(last.sent) >= Self.intervalMilliseconds || probe.barrier > last.barrier
        else { return false }
        last = probe
        isOpen = true
        unconfirmedSince = unconfirmedSince ?? probe.sent
        return true
    }

    mutating func end(_ outcome: RequestOutcome) throws(StandbyFailure) {
        isOpen = false
        guard case .failure(let status) = outcome else {
            let header = (try outcome.decoded() as ReceivedHeaderResponse).header
            response = (last, header)
            unconfirmedSince = nil
            isRefused = false
            return
        }
        if status.code != .unavailable {
            unconfirmedSince = nil
            isRefused = true
        }
    }

    /// Whether to give the connection up; each time in a row doubles the wait, in case a slow link is the cause.
    func isOverdue(at endpoint: EndpointURL, _ store: StandbyStore) -> Bool {
        guard let since = unconfirmedSince else { return false }
        let waited = store.host.now.since(since)
        let doublings = min(store.silenceCount, 3)
        guard store.record.relays || store.record.rollback.isVerified else {
            return waited >= Self.silenceMilliseconds << doublings
        }
        guard waited < Self.silenceMillisecondsMax else { return true }
        guard let contact = store.status.relay.condition.contact else { return false }
        // A new session takes several round trips, so the slower the source is, the longer the old one is kept.
        let margin = Self.intervalMilliseconds << (contact.endpoint == endpoint ? doublings : 0)
        return contact.sent.since(since) >= max(margin, 3 * store.host.now.since(contact.sent))
    }
}
