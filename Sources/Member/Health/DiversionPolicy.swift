// DiversionPolicy.swift: when a member turns its clients away, and when it takes them again.
// Belongs here: the rule and its hysteresis. Never here: connections (Transport/Listener/ClientDiversion.swift).
// Why: clients leave a member only when its connection fails, and that helps them only if another member serves.

internal import Etcd

struct DiversionPolicy {
    private let closesWhenIsolated: Bool
    private(set) var turnsClientsAway = false
    /// The start of the current period in which some peer takes clients, and the last time that one did.
    private var evidenceSince: Tick?
    private var lastEvidence: Tick?
    /// Whether the member serves, and since when that is so.
    private var period = (serves: true, since: Tick(milliseconds: 0))
    private var lastReopening: Tick?
    /// How long the member must serve before it takes clients again.
    private var probation: UInt64 = 0

    init(closesWhenIsolated: Bool) { self.closesWhenIsolated = closesWhenIsolated }

    /// - Parameter hasEvidence: whether a peer has recently said that it takes clients.
    mutating func update(_ state: ServiceState, hasEvidence: Bool, now: Tick) {
        if state.serves != period.serves { period = (state.serves, now) }
        evidenceSince = hasEvidence ? evidenceSince ?? now : nil
        if hasEvidence { lastEvidence = now }
        let isForced = closesWhenIsolated && state == .noLeader
        if turnsClientsAway {
            guard !isForced, mayReopen(now: now) else { return }
            (turnsClientsAway, lastReopening) = (false, now)
        } else if isForced || mustClose(in: state, now: now) {
            let isRelapse = lastReopening.map { now.since($0) < HealthLimits.relapse } ?? false
            let doubled = min(max(2 * probation, HealthLimits.probation), HealthLimits.probationMax)
            (turnsClientsAway, probation) = (true, isRelapse ? doubled : 0)
        }
    }

    private func mustClose(in state: ServiceState, now: Tick) -> Bool {
        #if SIMULATION
            if ServerBug.sickMemberKeepsClients.isPlanted { return false }
            if ServerBug.closedWithoutEvidence.isPlanted { return !state.serves }
        #endif
        // These two begin at once and often end within moments; the other states include their wait.
        let wait =
            state == .corrupt
            ? HealthLimits.tolerance : state == .cannotRelay ? HealthLimits.freshness : 0
        return !state.serves && now.since(period.since) >= wait
            && now.since(evidenceSince ?? now) >= HealthLimits.evidenceMin
    }

    private func mayReopen(now: Tick) -> Bool {
        #if SIMULATION
            if ServerBug.neverReopens.isPlanted { return false }
            if ServerBug.closedWithoutEvidence.isPlanted { return period.serves }
        #endif
        // Probation is a luxury: without another member for its clients, one that can serve does so.
        if period.serves { return evidenceSince == nil || now.since(period.since) >= probation }
        return lastEvidence.map { now.since($0) >= HealthLimits.evidenceLifetime } ?? true
    }
}
