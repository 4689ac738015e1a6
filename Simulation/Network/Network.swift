// Network.swift: what members send each other: encoded, delayed, lost, repeated, cut off.
// Belongs here: links, delivery. Elsewhere: +Links (dialling, breaking), +Faults (ways), +Trace (lines). Never here:
// when faults happen (Faults/). Everything passes the production codec, as on real connections.

import Lab
import Raft
import Storage

@testable import Etcd
@testable import Member

/// How the network of a world behaves.
struct NetworkSettings: Equatable {
    /// The usual time of a packet one way, in microseconds.
    var delayMicroseconds: UInt64 = 300
    /// Raft messages lost and doubled, of a million.
    var losses: UInt64 = 0
    var duplicates: UInt64 = 0
    /// Connections reset for each packet, of a million.
    var resets: UInt64 = 0
    /// Raft messages that don't keep their place, of a million: the core promises to bear it.
    var reorders: UInt64 = 0
    /// Packets that a link takes before it refuses more.
    var capacity = 200
    /// A silent connection is given up after this.
    var idleTimeoutMicroseconds: UInt64 = .seconds(5)
}

/// The network between members.
final class Network {
    unowned(unsafe) let world: World
    var settings: NetworkSettings
    var random: RandomStream
    private(set) var links: [Link] = []
    /// By dialer, acceptor and channel.
    private var index = [Link?](repeating: nil, count: 64 * 64 * 2)
    /// How many faults block a way, by `from * 64 + to`.
    var blocks = [Int](repeating: 0, count: 64 * 64)
    /// Added to the time of a packet on a way.
    var delays = [UInt64](repeating: 0, count: 64 * 64)
    /// Kinds of messages that don't get through, by way.
    var filters = [[MessageFilter]](repeating: [], count: 64 * 64)
    /// The lab's delays and losses, and what it does beside each heartbeat.
    var model: NetworkModel?
    var onHeartbeat: ((_ from: Int, _ to: Int) -> Void)?

    init(world: World, settings: NetworkSettings, random: RandomStream) {
        self.world = world
        self.settings = settings
        self.random = random
    }

    static func pathIndex(_ from: Int, _ to: Int) -> Int { from * 64 + to }

    /// Whether packets get through one way.
    func isOpen(from: Int, to: Int) -> Bool { blocks[Self.pathIndex(from, to)] == 0 }

    /// What every packet takes, in microseconds.
    static let latencyMin: UInt64 = 20

    /// The time of one packet.
    func latency(from: Int, to: Int) -> UInt64 {
        Self.latencyMin + random.heavyTail(mean: settings.delayMicroseconds)
            + delays[Self.pathIndex(from, to)]
    }

    func link(_ dialer: Int, _ acceptor: Int, _ channel: LinkChannel) -> Link {
        let key = Self.pathIndex(dialer, acceptor) * 2 + Int(channel.rawValue)
        if let found = index[key] { return found }
        let made = Link(dialer: dialer, acceptor: acceptor, channel: channel)
        index[key] = made
        links.append(made)
        return made
    }

    // MARK: sending

    /// Sends a message of the consensus core; it may be lost.
    func send(_ message: Message, from process: MemberProcess) {
        let world = world
        let from = process.node.machine
        guard let to = world.machine(of: message.to.rawValue) else { return }
        if let onHeartbeat, case .heartbeat = message.body { onHeartbeat(from, to) }
        let link = link(from, to, .log)
        guard link.isUp else { return traceUnsent(message, .lost, from, to, "no connection") }
        guard link.inFlight < settings.capacity else {
            traceUnsent(message, .lost, from, to, "the link is full")
            return world.faults.count(.pathFull)
        }
        let pathIndex = Self.pathIndex(from, to)
        if !filters[pathIndex].isEmpty, filters[pathIndex].contains(where: { $0.matches(message.body) }) {
            traceUnsent(message, .filtered, from, to, "dropped by a message filter")
            return world.faults.count(.messageLost)
        }
        if random.chance(perMillion: settings.losses) {
            traceUnsent(message, .lost, from, to, "random loss")
            return world.faults.count(.messageLost)
        }
        let stamp = process.status.stamp(for: message)
        let bytes = RaftMessageFields(message, stamp: stamp).encoded()
        world.noteMessage(message, from, to, bytes.count)
        let packet = Packet.raft(bytes, number: world.trace.newestMessage)
        transmit(packet, on: link, isOutbound: true)
        if random.chance(perMillion: settings.duplicates) {
            world.faults.count(.messageDuplicated)
            transmit(packet, on: link, isOutbound: true)
        }
    }

    /// Passes requests on; those that can't be sent come back.
    func forward(_ requests: [ForwardedRequest], from process: MemberProcess, to member: UInt64) {
        guard let to = world.machine(of: member) else {
            return process.add(.forwardRefused(requests.map(\.sequence)))
        }
        let link = link(process.node.machine, to, .forward)
        guard link.isUp, link.inFlight < settings.capacity else {
            if link.isUp { world.faults.count(.pathFull) }
            return process.add(.forwardRefused(requests.map(\.sequence)))
        }
        guard link.checksTerm || !requests.contains(where: \.needsTermCheck) else {
            return process.add(.forwardRefused(requests.map(\.sequence)))
        }
        let list = WireList(elements: requests.compactMap(ForwardedRequestFields.init))
        world.marks.reach(.requestForwarded)
        transmit(.requests(list.encoded()), on: link, isOutbound: true)
    }

    /// Answers what a member forwarded, on its connection; lost if that is.
    func respond(_ responses: [ForwardedResponse], from process: MemberProcess, to member: UInt64) {
        guard let to = world.machine(of: member) else { return }
        let link = link(to, process.node.machine, .forward)
        guard link.isUp else { return }
        let list = WireList(elements: responses.map(ForwardedResponseFields.init))
        transmit(.responses(list.encoded()), on: link, isOutbound: false)
    }

    /// Brings a question or an answer of somebody who is no member yet, on a connection of its own; it may be lost.
    func transmit(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard isOpen(from: from, to: to), !random.chance(perMillion: settings.losses) else { return }
        world.schedule(after: latency(from: from, to: to), arrive)
    }

    private func transmit(_ packet: Packet, on link: Link, isOutbound: Bool) {
        let world = world
        let (from, to) =
            isOutbound ? (link.dialer, link.acceptor) : (link.acceptor, link.dialer)
        // It may have broken over the packet before.
        guard link.isUp else { return traceOutcome(of: packet, .lost, from, to) }
        if random.chance(perMillion: settings.resets) {
            world.faults.count(.connectionReset)
            traceOutcome(of: packet, .lost, from, to)
            return breakLink(link)
        }
        var latency = latency(from: from, to: to)
        if model != nil {
            let now = Int(world.now.microseconds)
            guard
                let delay = model?.delay(
                    from: from, to: to, now: now, isReliable: link.channel != .log)
            else { return traceOutcome(of: packet, .lost, from, to) }
            latency += UInt64(delay)
        }
        let arrival = arrival(of: packet, on: link, isOutbound, latency)
        link.inFlight += 1
        world.trace.mix(packet.bytes)
        world.schedule(
            at: arrival, .arrival(packet, link, epoch: link.epoch, isOutbound: isOutbound))
    }

    /// What one end sends arrives in order, unless a message loses its place.
    private func arrival(
        of packet: Packet, on link: Link, _ isOutbound: Bool, _ latency: UInt64
    ) -> Moment {
        if case .raft = packet, random.chance(perMillion: settings.reorders) {
            world.faults.count(.messageReordered)
            let late = random.within(0...4 * settings.delayMicroseconds)
            return world.now.after(microseconds: latency + late)
        }
        let earliest = (isOutbound ? link.arrivals.outbound : link.arrivals.inbound).after(microseconds: 1)
        let arrival = max(earliest, world.now.after(microseconds: latency))
        if isOutbound { link.arrivals.outbound = arrival } else { link.arrivals.inbound = arrival }
        return arrival
    }

    /// A packet comes.
    func arrive(_ packet: Packet, on link: Link, epoch: UInt32, isOutbound: Bool) {
        let (from, to) =
            isOutbound ? (link.dialer, link.acceptor) : (link.acceptor, link.dialer)
        guard link.epoch == epoch else { return traceOutcome(of: packet, .lost, from, to) }
        let isHolding = isOutbound ? !link.heldOutbound.isEmpty : !link.heldInbound.isEmpty
        if isHolding || !isOpen(from: from, to: to) {
            traceOutcome(of: packet, .heldBack, from, to)
            if isOutbound { link.heldOutbound.append(packet) } else { link.heldInbound.append(packet) }
            return
        }
        let world = world
        let node = world.nodes[to]
        guard !world.isPaused(node) else {
            return node.parked.append { [self] in deliver(packet, from: from, to: node, link, epoch) }
        }
        deliver(packet, from: from, to: node, link, epoch)
    }

    private func deliver(
        _ packet: Packet, from: Int, to node: SimulatedNode, _ link: Link, _ epoch: UInt32
    ) {
        guard link.epoch == epoch, let process = node.process else {
            return traceOutcome(of: packet, .lost, from, node.machine)
        }
        // The machine has started again since: it resets a connection that it does not know.
        guard node.machine == link.dialer || process.number == link.accepted.process else {
            traceOutcome(of: packet, .lost, from, node.machine)
            return breakLink(link)
        }
        traceOutcome(of: packet, .arrived, from, node.machine)
        link.inFlight -= 1
        receive(packet, from: world.nodes[from].identity.memberID, by: process)
    }

    /// What a blocked way held back goes on.
    func release(_ link: Link) {
        let outbound = link.heldOutbound
        let inbound = link.heldInbound
        link.heldOutbound = []
        link.heldInbound = []
        link.inFlight -= outbound.count + inbound.count
        for packet in outbound { transmit(packet, on: link, isOutbound: true) }
        for packet in inbound { transmit(packet, on: link, isOutbound: false) }
    }

    // MARK: receiving

    private func receive(_ packet: Packet, from member: UInt64, by process: MemberProcess) {
        do throws(WireError) {
            switch packet {
            case .raft(let bytes, _):
                let fields = try RaftMessageFields(decoding: bytes)
                guard let message = fields.message else {
                    return world.fail("codec", "a Raft message cannot be decoded")
                }
                guard message.to.rawValue == process.node.identity.memberID else { return }
                process.add(message, stamp: fields.stamp, byteCount: bytes.count)
            case .requests(let bytes):
                try receiveRequests(bytes, from: member, by: process)
            case .responses(let bytes):
                let list = try WireList<ForwardedResponseFields>(decoding: bytes)
                process.add(.responses(list.elements.compactMap(\.response)))
            }
        } catch {
            world.fail("codec", "an encoded message cannot be decoded: \(error)")
        }
    }

    private func receiveRequests(
        _ bytes: [UInt8], from member: UInt64, by process: MemberProcess
    ) throws(WireError) {
        let refusals = try ReplicaRequest.take(forwarded: bytes, from: member, process.add)
        if !refusals.isEmpty { respond(refusals, from: process, to: member) }
    }
}
