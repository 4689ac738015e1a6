// PeerHealth.swift: what a member knows about the health of one other.
// Belongs here: the last news, and how long the peer has been fit or unfit. Never here: acting on it.

internal import Etcd
internal import Raft

struct PeerHealth {
    let id: MemberID
    /// Nil until the peer has said it to this process.
    var voting: VotingPolicy?
    /// When a message or a beacon last arrived.
    var lastHeard: Tick?
    /// Nil if the peer's release sends none.
    var lastBeacon: (content: HealthBeacon, time: Tick)?
    private(set) var fitSince: Tick?
    /// The start of the peer's trouble, which a short recovery, as in a crash loop, does not end.
    var troubledSince: Tick?

    init(id: MemberID) { self.id = id }

    func isHeard(at now: Tick) -> Bool {
        lastHeard.map { now.since($0) <= HealthLimits.freshness } ?? false
    }

    func freshBeacon(at now: Tick) -> HealthBeacon? {
        lastBeacon.flatMap { now.since($0.time) <= HealthLimits.freshness ? $0.content : nil }
    }

    /// Whether the peer says that it hears `member`; nil without a fresh beacon.
    func hears(_ member: MemberID, at now: Tick) -> Bool? {
        guard let time = lastBeacon?.time, now.since(time) <= HealthLimits.freshness else {
            return nil
        }
        return lastBeacon?.content.heard.contains(member)
    }

    /// Whether the peer has been fit without interruption for `milliseconds`.
    func isStable(for milliseconds: UInt64, at now: Tick) -> Bool {
        fitSince.map { now.since($0) >= milliseconds } ?? false
    }

    /// - Parameter recovery: for how many milliseconds the peer must be fit to end its trouble.
    mutating func update(now: Tick, recovery: UInt64) {
        if freshBeacon(at: now)?.state?.isFitToVote == true {
            fitSince = fitSince ?? now
            if isStable(for: recovery, at: now) { troubledSince = nil }
        } else {
            fitSince = nil
            troubledSince = troubledSince ?? now
        }
    }

    /// Handles a broken connection, which ends a beacon's validity; a quick restart would otherwise go unnoticed.
    mutating func interrupt(now: Tick) {
        lastBeacon?.content.state = nil
        lastBeacon?.content.takesClients = false
        fitSince = nil
        troubledSince = troubledSince ?? now
    }
}
