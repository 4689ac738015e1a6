// SimulatedRelay.swift: one member's real `SourceRelay`, on a network that delays requests and breaks connections.
// Belongs here: that network. Never here: clients and invariants (RelayClients.swift).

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
    private unowned let network: RelayNetwork
    private var logic: SourceRelay?
    private var calls: [SourceRelay.Call] = []

    init(_ rig: RouterRig, _ network: RelayNetwork) {
        (self.rig, self.network) = (rig, network)
        logic = SourceRelay(
            network.simulation.options, member: rig.rig.replica.settings.identity.member,
            pages: rig.rig.pages, status: rig.rig.status, host: self)
        rig.router.context.relay = { [weak self] request, done in
            self?.calls.append(
                (request, { [weak self] outcome in self?.rig.loop.later { done(outcome) } }))
        }
    }

    func step() { logic?.step(adding: exchange(&calls, with: [])) }

    var now: Tick { rig.loop.now }
    var second: Int64 { network.simulation.second }

    func connect(to endpoint: EndpointURL) -> any RelayConnection {
        RelayNetwork.Connection(network, to: network.simulation.source.routers[endpoint.port])
    }

    func submit(_ request: ReplicaRequest.Body) {
        rig.loop.submit(ReplicaRequest(origin: .nobody, body: request, byteCount: 0))
    }
}

/// A request that was sent still arrives after its connection has broken, or its sender has died.
final class RelayNetwork {
    final class Connection: RelayConnection {
        private unowned let network: RelayNetwork
        private let rig: RouterRig
        private var isBroken = false
        private var open: [(number: UInt64, packet: Packet)] = []

        init(_ network: RelayNetwork, to rig: RouterRig) {
            (self.network, self.rig) = (network, rig)
        }

        func send(_ number: UInt64, _ method: Method, _ request: [UInt8], token: String) {
            let simulation = network.simulation
            var delay = UInt64(simulation.random(3) == 0 ? simulation.random(300) : 0)
            if method == .put, let slow = network.slowPut.take() {
                (isBroken, delay) = (isBroken || slow.breaksConnection, slow.milliseconds)
            }
            let packet = Packet(rig, method, request, simulation.now.advanced(milliseconds: delay))
            open.append((number, packet))
            network.packets.append(packet)
        }

        func receive() throws(StandbyFailure) -> [(number: UInt64, reply: RelayReply)] {
            guard !isBroken, network.simulation.source.routers.contains(where: { $0 === rig })
            else {
                throw .failed("the connection broke")
            }
            let replies = open.compactMap { number, packet in packet.reply.map { (number, $0) } }
            open.removeAll { $0.packet.reply != nil }
            return replies
        }
    }

    final class Packet {
        let (rig, method, request, arrival): (RouterRig, Method, [UInt8], Tick)
        var call: FakeCall?

        init(_ rig: RouterRig, _ method: Method, _ request: [UInt8], _ arrival: Tick) {
            (self.rig, self.method, self.request, self.arrival) = (rig, method, request, arrival)
        }

        deinit { call?.work = .none }

        var reply: RelayReply? {
            call?.messages.first.map { .response($0) } ?? call?.status.map { .refused($0) }
        }
    }

    unowned let simulation: StandbySimulation
    /// What happens to the next put.
    var slowPut: (milliseconds: UInt64, breaksConnection: Bool)?
    private var packets: [Packet] = []
    private var relays: [Int: SimulatedRelay] = [:]

    init(_ simulation: StandbySimulation) { self.simulation = simulation }

    func tick() {
        for member in 0..<3 {
            let rig = simulation.standby.routers[member]
            if relays[member]?.rig !== rig { relays[member] = SimulatedRelay(rig, self) }
            relays[member]?.step()
        }
        for packet in packets where packet.arrival <= simulation.now {
            guard simulation.source.routers.contains(where: { $0 === packet.rig }) else { continue }
            packet.call = packet.rig.call(packet.method, packet.request)
        }
        packets.removeAll { $0.arrival <= simulation.now }
        simulation.source.settle()
        simulation.standby.settle()
    }
}
