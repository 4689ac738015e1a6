// Succession.swift: lets a leader that cannot reach the source give way to a member that can.
// Belongs here: the leader's part. Never here: the other members' part (SourceScout.swift).

internal import Etcd
internal import Member
internal import Raft
internal import Settings

struct Succession {
    private unowned let store: StandbyStore
    /// Since when no endpoint has responded, and how many have been tried; nil if the last one did.
    private var unreached: (since: Tick, count: Int)?
    /// How many endpoints have been tried since another member volunteered.
    private var finalAttempts = 0

    init(_ store: StandbyStore) { self.store = store }

    var hasReachedSource: Bool { unreached == nil }
    var hasVolunteer: Bool { hasAsked && store.record.volunteer != 0 }
    private var hasAsked: Bool { store.record.unreachableTerm == store.term.rawValue }

    mutating func noteAttempt() {
        unreached = (unreached?.since ?? store.host.now, (unreached?.count ?? 0) + 1)
        finalAttempts = hasVolunteer ? finalAttempts + 1 : 0
    }

    mutating func noteSuccess() throws(StandbyFailure) {
        unreached = nil
        if store.record.unreachableTerm != 0 { try store.apply(.reachability(true)) }
    }

    /// Asks the other members to try the source if this one cannot reach it, and makes a volunteer the leader.
    mutating func step(endpointCount: Int, patienceMilliseconds: UInt64) throws(StandbyFailure) {
        let isOn = store.options.settings.isOn
        if hasVolunteer {
            guard !isOn || finalAttempts >= endpointCount else { return }
            let volunteer = MemberID(store.record.volunteer)
            try store.apply(.reachability(false))
            finalAttempts = 0
            #if SIMULATION
                if StandbyBug.volunteerIgnored.isPlanted { return }
            #endif
            return store.host.submit(.moveLeader(to: volunteer))
        }
        let isUnreachable = unreached.map {
            store.host.now.since($0.since) >= patienceMilliseconds && $0.count >= endpointCount
        }
        if !isOn || isUnreachable == true, !hasAsked { try store.apply(.reachability(false)) }
    }
}
