// DiversionPolicy.swift: when a member turns its clients away, and when it takes them again.
// Belongs here: the rule. Never here: the symptoms (HealthMonitor.swift), connections
// (Transport/Listener/ClientDiversion.swift).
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
    ///   - wait: for how long the member must not have served; nil while its requests may still succeed.
    ///   - hasEvidence: whether a peer has recently said that it takes clients.
    mutating func update(_ state: ServiceState, wait: UInt64?, hasEvidence: Bool, now: Tick) {
        if state.serves { lastServed = now }
        evidenceSince = hasEvidence ? evidenceSince ?? now : nil
        if hasEvidence { lastEvidence = now }
        let requestsFail = !state.serves && now.since(lastServed) >= wait ?? .max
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
