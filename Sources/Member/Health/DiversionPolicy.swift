// DiversionPolicy.swift: when a member turns its clients away, and when it takes them again.
// Belongs here: the rule. Never here: connections (Transport/Listener/ClientDiversion.swift).
// Why: clients leave a member only when its connection fails, and that helps them only if another member serves. A
// client may have no other endpoint, so the member is closed only while its requests would fail anyway.

internal import Etcd

struct DiversionPolicy {
    private let closesWhenIsolated: Bool
    private(set) var turnsClientsAway = false
    /// The start of the current period in which some peer takes clients, and the last time that one did.
    private var evidenceSince: Tick?
    private var lastEvidence = Tick(milliseconds: 0)
    private var lastServed = Tick(milliseconds: 0)

    init(closesWhenIsolated: Bool) { self.closesWhenIsolated = closesWhenIsolated }

    /// - Parameters:
    ///   - isOverdue: whether the member is behind its leader, or without one, by a request's timeout.
    ///   - hasEvidence: whether a peer has recently said that it takes clients.
    mutating func update(_ state: ServiceState, isOverdue: Bool, hasEvidence: Bool, now: Tick) {
        if state.serves { lastServed = now }
        evidenceSince = hasEvidence ? evidenceSince ?? now : nil
        if hasEvidence { lastEvidence = now }
        // Corruption and a lost source begin at once, and often end within moments.
        let requestsFail =
            switch state {
            case .outOfSpace: true
            case .corrupt: now.since(lastServed) >= HealthLimits.tolerance
            case .cannotRelay: now.since(lastServed) >= HealthLimits.freshness
            default: !state.serves && isOverdue
            }
        let peerServes =
            turnsClientsAway
            ? now.since(lastEvidence) < HealthLimits.evidenceLifetime
            : now.since(evidenceSince ?? now) >= HealthLimits.evidenceMin
        #if SIMULATION
            switch ServerBug.planted {
            case .sickMemberKeepsClients: return
            case .neverReopens where turnsClientsAway: return
            case .closesEarly: return turnsClientsAway = !state.serves && peerServes
            case .closedWithoutEvidence: return turnsClientsAway = requestsFail
            default: break
            }
        #endif
        turnsClientsAway = requestsFail && peerServes || closesWhenIsolated && state == .noLeader
    }
}
