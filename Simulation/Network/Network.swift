// Network.swift: the simulated network between members, with delay, loss, duplication and partitions.
// Belongs here: packet delivery. Elsewhere: connections, partitions and tracing (Network+*.swift). Never here: fault
// timing (Faults/). Every packet on a link goes through the production codec.

import Lab
import Raft
import Storage

@testable import Etcd
@testable import Member

struct NetworkSettings: Equatable {
    /// The mean one-way latency.
    var delayMicroseconds: UInt64 = 300
    /// The rates of lost and duplicated Raft messages, per million.
    var losses: UInt64 = 0
    var duplicates: UInt64 = 0
    /// Connection resets per million packets.
    var resets: UInt64 = 0
    /// Reordered Raft messages per million; Raft must tolerate reordering.
    var reorders: UInt64 = 0
    /// The maximum number of packets in flight on a link.
    var capacity = 200
    /// How long an unresponsive connection stays open.
    var idleTimeoutMicroseconds: UInt64 = .seconds(5)
}

final class Network {
    unowned(unsafe) let world: World
    var settings: NetworkSettings
    var random: RandomStream
    private(set) var links: [Link] = []
    /// Links indexed by dialer, acceptor and channel.
    private var index = [Link?](repeating: nil, count: 64 * 64 * 2)
    /// The number of faults that block each direction, indexed by `pathIndex`.
    var blocks = [Int](repeating: 0, count: 64 * 64)
    /// Extra latency in microseconds, indexed by `pathIndex`.
    var delays = [UInt64](repeating: 0, count: 64 * 64)
    /// The kinds of messages to drop, indexed by `pathIndex`.
    var filters = [[MessageFilter]](repeating: [], count: 64 * 64)
    /// The failover lab's delay and loss model, and its hook for each heartbeat.
    var model: NetworkModel?
    var onHeartbeat: ((_ from: Int, _ to: Int) -> Void)?

    init(world: World, settings: NetworkSettings, random: RandomStream) {
        self.world = world
        self.settings = settings
        self.random = random
    }

    static func pathIndex(_ from: Int, _ to: Int) -> Int { from * 64 + to }

    func isOpen(from: Int, to: Int) -> Bool { blocks[Self.pathIndex(from, to)] == 0 }

    /// The minimum latency, in microseconds.
    static let latencyMin: UInt64 = 20

    /// Draws the latency of one packet, in microseconds.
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

    /// Sends a Raft message, which may be lost.
    func send(_ message: Message, from process: MemberProcess) {
        let world = world
        let from = process.node.machine
        guard let to = world.machine(of: message.to.rawValue) else { return }
        if let onHeartbeat, case .heartbeat = message.body { onHeartbeat(from, to) }
        let pathIndex = Self.pathIndex(from, to)
        if blocks[pathIndex] > 0 || delays[pathIndex] > 0 || !filters[pathIndex].isEmpty {
            process.node.lastLinkFault = world.now
            world.nodes[to].lastLinkFault = world.now
        }
        let link = link(from, to, .log)
        guard link.isUp else { return traceUnsent(message, .lost, from, to, "no connection") }
        guard link.inFlight < settings.capacity else {
            traceUnsent(message, .lost, from, to, "the link is full")
            return world.faults.count(.pathFull)
        }
        if !filters[pathIndex].isEmpty,
            filters[pathIndex].contains(where: { $0.matches(message.body) })
        {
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
        let delivery = model?.delivery(of: message) ?? .configured
        transmit(packet, on: link, isOutbound: true, as: delivery)
        if random.chance(perMillion: settings.duplicates) {
            world.faults.count(.messageDuplicated)
            transmit(packet, on: link, isOutbound: true, as: delivery)
        }
    }

    func send(_ beacon: HealthBeacon, from process: MemberProcess, to member: MemberID) {
        guard let to = world.machine(of: member.rawValue) else { return }
        let link = link(process.node.machine, to, .forward)
        guard link.checksTerm, link.inFlight < settings.capacity else { return }
        transmit(.beacon(beacon.encoded()), on: link, isOutbound: true)
    }

    /// Forwards requests; those that cannot be sent are reported to the sender as `forwardRefused`.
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

    /// Sends responses to forwarded requests; drops them if the connection is down.
    func respond(_ responses: [ForwardedResponse], from process: MemberProcess, to member: UInt64) {
        guard let to = world.machine(of: member) else { return }
        let link = link(to, process.node.machine, .forward)
        guard link.isUp else { return }
        let list = WireList(elements: responses.map(ForwardedResponseFields.init))
        transmit(.responses(list.encoded()), on: link, isOutbound: false)
    }

    /// Delivers a non-member's request, or the response to it, outside any link; it may be lost.
    func transmit(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard isOpen(from: from, to: to), !random.chance(perMillion: settings.losses) else {
            return
        }
        world.schedule(after: latency(from: from, to: to), arrive)
    }

    private func transmit(
        _ packet: Packet, on link: Link, isOutbound: Bool,
        as delivery: NetworkModel.Delivery = .reliable
    ) {
        let world = world
        let (from, to) =
            isOutbound ? (link.dialer, link.acceptor) : (link.acceptor, link.dialer)
        // Sending the previous packet may have reset the link.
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
                    from: from, to: to, now: now, as: delivery)
            else { return traceOutcome(of: packet, .lost, from, to) }
            latency += UInt64(delay)
        }
        let arrival =
            delivery == .datagram
            ? world.now.after(microseconds: latency)
            : arrival(of: packet, on: link, isOutbound, latency)
        link.inFlight += 1
        world.trace.mix(packet.bytes)
        world.schedule(
            at: arrival, .arrival(packet, link, epoch: link.epoch, isOutbound: isOutbound))
    }

    /// Returns a packet's arrival time, which preserves send order unless the packet is chosen for reordering.
    private func arrival(
        of packet: Packet, on link: Link, _ isOutbound: Bool, _ latency: UInt64
    ) -> Moment {
        if case .raft = packet, random.chance(perMillion: settings.reorders) {
            world.faults.count(.messageReordered)
            let late = random.within(0...4 * settings.delayMicroseconds)
            return world.now.after(microseconds: latency + late)
        }
        let earliest = (isOutbound ? link.arrivals.outbound : link.arrivals.inbound).after(
            microseconds: 1)
        let arrival = max(earliest, world.now.after(microseconds: latency))
        if isOutbound { link.arrivals.outbound = arrival } else { link.arrivals.inbound = arrival }
        return arrival
    }

    /// Delivers a packet, or holds it while the link is blocked or the receiver is paused.
    func arrive(_ packet: Packet, on link: Link, epoch: UInt32, isOutbound: Bool) {
        let (from, to) =
            isOutbound ? (link.dialer, link.acceptor) : (link.acceptor, link.dialer)
        guard link.epoch == epoch else { return traceOutcome(of: packet, .lost, from, to) }
        let isHolding = isOutbound ? !link.heldOutbound.isEmpty : !link.heldInbound.isEmpty
        if isHolding || !isOpen(from: from, to: to) {
            traceOutcome(of: packet, .heldBack, from, to)
            if isOutbound {
                link.heldOutbound.append(packet)
            } else {
                link.heldInbound.append(packet)
            }
            return
        }
        let world = world
        let node = world.nodes[to]
        guard !world.isPaused(node) else {
            return node.parked.append { [self] in deliver(packet, from: from, to: node, link, epoch)
            }
        }
        deliver(packet, from: from, to: node, link, epoch)
    }

    private func deliver(
        _ packet: Packet, from: Int, to node: SimulatedNode, _ link: Link, _ epoch: UInt32
    ) {
        guard link.epoch == epoch, let process = node.process else {
            return traceOutcome(of: packet, .lost, from, node.machine)
        }
        // The acceptor has restarted, so it resets the unknown connection.
        guard node.machine == link.dialer || process.number == link.accepted.process else {
            traceOutcome(of: packet, .lost, from, node.machine)
            return breakLink(link)
        }
        traceOutcome(of: packet, .arrived, from, node.machine)
        link.inFlight -= 1
        receive(packet, from: world.nodes[from].identity.member.rawValue, by: process)
    }

    /// Retransmits the packets that a partition held back.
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
                guard message.to == process.node.identity.member else { return }
                process.add(message, stamp: fields.stamp, byteCount: bytes.count)
            case .beacon(let bytes):
                process.add(.beacon(try HealthBeacon(decoding: bytes), from: MemberID(member)))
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
        let refusals = try ReplicaRequest.take(
            forwarded: bytes, from: MemberID(member), process.add)
        if !refusals.isEmpty { respond(refusals, from: process, to: member) }
    }
}
