// SimulatedRelay.swift: one member's real `SourceRelay`.
// Belongs here: its host. Never here: clients and invariants (RelayClients.swift).

import Calls
import Raft

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import Standby

/// Lives as long as one start of its member.
final class SimulatedRelay: RelayHost {
    let rig: RouterRig
    private unowned let simulation: StandbySimulation
    private let member: Int
    private var logic: SourceRelay?
    private var calls: [SourceRelay.Call] = []

    init(of member: Int, _ simulation: StandbySimulation) {
        rig = simulation.standby.routers[member]
        self.member = member
        self.simulation = simulation
        logic = SourceRelay(
            simulation.options, member: rig.rig.replica.settings.identity.member,
            pages: rig.rig.pages, status: rig.rig.status, host: self)
        rig.rig.status.relay.hasSource = true
        rig.router.context.relay = { [weak self] request, done in
            self?.calls.append(
                (request, { [weak self] outcome in self?.rig.loop.later { done(outcome) } }))
        }
    }

    func step() { logic?.step(adding: exchange(&calls, with: [])) }

    var now: Tick { simulation.now }
    var second: Int64 { simulation.second + simulation.addedUsersAgeSeconds }

    func connect(to endpoint: EndpointURL) -> any SourceConnection {
        SourceNetwork.Connection(simulation, from: member, to: endpoint.port, isRelay: true)
    }

    func submit(_ request: ReplicaRequest.Body) {
        rig.loop.submit(ReplicaRequest(origin: .nobody, body: request, byteCount: 0))
    }
}
