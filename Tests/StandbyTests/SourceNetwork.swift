// SourceNetwork.swift: the connections from a standby to its source, which delay requests and break.
// Belongs here: their faults. Never here: when a fault begins (the extensions of StandbySimulation).

import Calls

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import Standby

/// A request that was sent still arrives after its connection has broken, or its sender has died.
final class SourceNetwork {
    /// A connection to one start of a member of the source.
    final class Connection: SourceConnection {
        private unowned let simulation: StandbySimulation
        private let (member, port, isRelay, rig): (Int, Int, Bool, RouterRig)
        private var isBroken = false
        private var open: [(number: UInt64, packet: Packet)] = []
        /// When the next message of a watch arrives, and how large it may be.
        private var watch = (arrival: Tick(milliseconds: 0), bytesMax: Int.max)

        init(_ simulation: StandbySimulation, from member: Int, to port: Int, isRelay: Bool) {
            self.simulation = simulation
            self.member = member
            self.port = port
            self.isRelay = isRelay
            rig = simulation.network.site(seenBy: member).routers[port]
        }

        private var network: SourceNetwork { simulation.network }
        private var isSilent: Bool { network.hungPort == port || network.unroutedMember == member }

        private func checkOpen() -> Bool {
            let isCut =
                !isRelay
                && (!simulation.isLinkUp || simulation.cutOffMember == member
                    || simulation.isStopping)
            if isCut || simulation.sourceTLS?.refusesStandby == true
                || network.site(seenBy: member).routers[port] !== rig
            {
                isBroken = true
            }
            return !isBroken
        }

        func send(_ number: UInt64, _ method: Method, _ request: [UInt8], token: String) {
            if !isRelay { simulation.passStep() }
            guard checkOpen(), !isSilent else { return }
            var delay = UInt64(
                isRelay && network.jitters && simulation.random(3) == 0 ? simulation.random(300) : 0
            )
            delay += network.delays[method] ?? 0
            let isAffected =
                isRelay ? method == .put : method == .txn && request.contains("brief".utf8)
            if isAffected, let slow = network.slowWrite.take() {
                isBroken = slow.breaksConnection
                delay = slow.milliseconds
            }
            if method == .watch, network.jitters, simulation.random(3) == 0 { watch.bytesMax = 100 }
            let isDisturbed = !isRelay && method == .txn && network.disturbsReplay
            if isDisturbed, simulation.random(4) == 0 { delay += 50 }
            let packet = Packet(rig, method, request, simulation.now.advanced(milliseconds: delay))
            open.append((number, packet))
            if isDisturbed { disturb(packet) } else { network.packets.append(packet) }
            guard !isRelay else { return }
            simulation.calls.append(method)
            network.deliver()
        }

        /// Repeats a request, as a proxy that retries would before it responds, or loses it with the connection.
        private func disturb(_ packet: Packet) {
            guard simulation.random(100) > 0 else { return isBroken = true }
            network.packets.append(packet)
            guard simulation.random(3) == 0 else { return }
            packet.release = packet.arrival.advanced(milliseconds: 25)
            network.packets.append(Packet(rig, .txn, packet.request, packet.release))
        }

        func receive() throws(StandbyFailure) -> [(number: UInt64, outcome: RequestOutcome)] {
            guard checkOpen() else { throw .disconnected("the connection broke") }
            var replies: [(number: UInt64, outcome: RequestOutcome)] = []
            for (number, packet) in open where !isSilent && simulation.now >= packet.release {
                while simulation.now >= watch.arrival,
                    let outcome = packet.next(bytesMax: watch.bytesMax)
                {
                    replies.append((number, outcome))
                    guard packet.method == .watch, simulation.random(4) == 0 else { continue }
                    watch.arrival = simulation.now.advanced(milliseconds: 100)
                }
            }
            open.removeAll { $0.packet.hasEnded }
            return replies
        }
    }

    final class Packet {
        let (rig, method, request, arrival): (RouterRig, Method, [UInt8], Tick)
        var call: FakeCall?
        /// Its response is withheld until then.
        var release = Tick(milliseconds: 0)
        private(set) var hasEnded = false
        private var takenCount = 0

        init(_ rig: RouterRig, _ method: Method, _ request: [UInt8], _ arrival: Tick) {
            self.rig = rig
            self.method = method
            self.request = request
            self.arrival = arrival
        }

        deinit {
            guard let call else { return }
            if method.isSourceStream {
                call.isOpen = false
                rig.router.cancel(call.work)
            }
            call.work = .none
        }

        func next(bytesMax: Int) -> RequestOutcome? {
            guard let call, !hasEnded else { return nil }
            guard let message = call.messages.dropFirst(takenCount).first else {
                hasEnded = call.status != nil
                return call.status.map(RequestOutcome.failure)
            }
            takenCount = takenCount + 1
            hasEnded = !method.isSourceStream || message.count > bytesMax
            return message.count > bytesMax ? .failure(.oversized) : .message(message)
        }
    }

    /// What happens to the next relayed put, or replayed transaction on the key "brief".
    var slowWrite: (milliseconds: UInt64, breaksConnection: Bool)?
    var delays: [Method: UInt64] = [:]
    /// Whether the transactions of a rollback are reordered, repeated and lost.
    var disturbsReplay = false
    /// Whether requests are delayed, and watches fail, at random.
    var jitters = true
    /// A member of the source that does not respond, and one of the standby whose packets are dropped.
    var hungPort: Int?
    var unroutedMember: Int?
    /// A member of the standby whose endpoints lead to a copy of the source.
    var stray: (member: Int, site: SimulatedSite)?
    private unowned let simulation: StandbySimulation
    private var packets: [Packet] = []

    init(_ simulation: StandbySimulation) { self.simulation = simulation }

    private func site(seenBy member: Int) -> SimulatedSite {
        if let stray, stray.member == member { stray.site } else { simulation.source }
    }

    func deliver() {
        let due = packets.filter { $0.arrival <= simulation.now }
        guard !due.isEmpty else { return }
        packets.removeAll { $0.arrival <= simulation.now }
        for site in [simulation.source, stray?.site].compactMap({ $0 }) {
            for packet in due where site.routers.contains(where: { $0 === packet.rig }) {
                packet.call = packet.rig.call(packet.method, packet.request)
            }
            site.settle()
        }
    }
}
