// Network+Links.swift: dialing, accepting and breaking connections.
// Belongs here: the lifecycle of a link. Never here: packet delivery (Network.swift).
// Source: Transport/Peer/PeerLink.swift and PeerLimits.swift; Server/Peers/PeerNetwork.swift.

import Calls
import Raft
import Storage

@testable import Member

extension Network {
    /// Dials the members in `rows` and disconnects from all others.
    func update(_ process: MemberProcess, _ rows: [MemberRow]) {
        let localMachine = process.node.machine
        var wanted: [Int] = []
        for row in rows where row.member != process.node.identity.member {
            guard let machine = world.machine(of: row.id) else { continue }
            wanted.append(machine)
            for channel in LinkChannel.allCases {
                let link = link(localMachine, machine, channel)
                link.urls = row.peerURLs
                link.isWanted = true
                dial(link, after: 0)
            }
        }
        let gone = links.filter { link in
            link.dialer == localMachine
                ? link.isWanted && !wanted.contains(link.acceptor)
                : link.acceptor == localMachine && link.isUp && !wanted.contains(link.dialer)
        }
        guard !gone.isEmpty else { return }
        // Delay the disconnect: the message that informs a member of its removal may still be in flight.
        process.after(microseconds: .seconds(2)) { $0.world.network.disconnect(gone, by: $0) }
    }

    /// Disconnects removed members; if one dials again, the handshake tells it that it was removed.
    private func disconnect(_ gone: [Link], by process: MemberProcess) {
        let localMachine = process.node.machine
        for link in gone where link.dialer != localMachine || link.isWanted {
            let other = link.dialer == localMachine ? link.acceptor : link.dialer
            let isBack = process.directory.peersToDial.contains {
                world.machine(of: $0.id) == other
            }
            guard !isBack else { continue }
            if link.dialer == localMachine { link.isWanted = false }
            breakLink(link)
        }
    }

    /// When `process` loses its leader, resets incoming connections from peers that have moved and cannot be dialed.
    ///
    /// Such a peer may be needed to elect a leader. It reconnects, and its new handshake has its current log position.
    func lostLeader(_ process: MemberProcess) {
        let localMachine = process.node.machine
        let accepted = links.filter {
            $0.channel == .log && $0.acceptor == localMachine && $0.isUp
                && $0.accepted.process == process.number
        }
        for open in accepted where !link(localMachine, open.dialer, .log).isUp {
            guard let hello = open.hello, process.directory.hasUnknownURL(hello) else { continue }
            breakLink(open)
        }
    }

    /// Whether the dialer knows the current address of `node`.
    func canResolve(_ node: SimulatedNode, from dialer: Int) -> Bool {
        !node.isRelocated || link(dialer, node.machine, .log).urls.contains(node.peerURL)
    }

    /// Dials after `delay`, and retries with exponential backoff.
    func dial(_ link: Link, after delay: UInt64) {
        guard link.isWanted, !link.isUp, !link.isDialing,
            let dialer = world.nodes[link.dialer].process
        else { return }
        link.isDialing = true
        link.attempts = (link.attempts.count + 1, world.now.after(microseconds: delay))
        let number = link.attempts.count
        let handshake = 3 * latency(from: link.dialer, to: link.acceptor)
        dialer.after(microseconds: delay + handshake) { [self] process in
            guard link.isDialing, link.attempts.count == number else { return }
            link.isDialing = false
            guard link.isWanted, !link.isUp else { return }
            guard isOpen(from: link.dialer, to: link.acceptor),
                isOpen(from: link.acceptor, to: link.dialer),
                canResolve(world.nodes[link.acceptor], from: link.dialer),
                world.nodes[link.acceptor].isAwake(at: world.now),
                let acceptor = world.nodes[link.acceptor].process
            else { return retry(link) }
            completeHandshake(link, process, acceptor)
        }
    }

    private func retry(_ link: Link) {
        link.failures = min(link.failures + 1, 6)
        dial(link, after: min(.seconds(1), .milliseconds(20) << link.failures))
    }

    /// Makes the acceptor skip its backoff and dial the dialer immediately.
    private func dialBack(_ accepted: Link) {
        for channel in LinkChannel.allCases {
            let link = link(accepted.acceptor, accepted.dialer, channel)
            guard link.isDialing, link.failures > 0, world.now < link.attempts.last else {
                continue
            }
            link.isDialing = false
            dial(link, after: 0)
        }
    }

    private func completeHandshake(_ link: Link, _ dialer: MemberProcess, _ acceptor: MemberProcess)
    {
        let hello = PeerHello(
            identity: PeerIdentity(
                clusterID: dialer.node.identity.clusterID,
                memberID: dialer.node.identity.member.rawValue, name: dialer.node.memberName,
                url: dialer.node.peerURL),
            history: PeerHistory(dialer.status), to: acceptor.node.identity.member.rawValue,
            channel: link.channel == .log ? .log : .forward)
        if let found = acceptor.directory.detectSupersession(hello, by: acceptor.node.identity) {
            retry(link)
            return acceptor.stop(for: found)
        }
        switch acceptor.directory.admits(hello) {
        case .accept:
            link.isUp = true
            link.failures = 0
            link.epoch += 1
            link.inFlight = 0
            link.accepted = (acceptor.number, acceptor.node.identity.member.rawValue)
            link.hello = hello
            switch link.channel {
            case .log:
                dialer.add(.connected(MemberID(link.accepted.member)))
                acceptor.add(.connected(hello.sender))
                acceptor.add(
                    .peerReportedLog(
                        MemberID(hello.from), lastIndex: LogIndex(hello.history.lastIndex)))
            case .forward:
                link.checksTerm = true
                #if SIMULATION
                    link.checksTerm = !acceptor.settings.isFirstRelease
                #endif
                dialer.add(
                    .forwardReady(MemberID(link.accepted.member), checksTerm: link.checksTerm))
            }
            dialBack(link)
            if acceptor.directory.isProvisionalPeer(hello.sender) {
                world.marks.reach(.strangerAdmitted)
                update(acceptor, acceptor.directory.peersToDial)
            }
        case .refuse(.removedMember, _):
            world.marks.reach(.removedMemberTold)
            world.end(dialer.node, .removed)
        case .refuse: retry(link)
        }
    }

    /// Breaks a connection, dropping packets in flight and notifying each end that is still running.
    func breakLink(_ link: Link) {
        guard link.isUp else { return }
        drop(link)
        let dialer = world.nodes[link.dialer]
        let acceptor = world.nodes[link.acceptor]
        switch link.channel {
        case .log:
            dialer.process?.add(.disconnected(MemberID(link.accepted.member)))
            acceptor.running(link.accepted.process)?.add(.disconnected(dialer.identity.member))
        case .forward: dialer.process?.add(.forwardLost(MemberID(link.accepted.member)))
        }
        dial(link, after: 0)
    }

    /// Delivers a leader's notice that it has stepped down, after the packets already sent have arrived.
    ///
    /// The links stay up. A real link is replaced only once a new one is open, which the random resets cover.
    func announceStepDown(to member: MemberID, by process: MemberProcess) {
        let localMachine = process.node.machine
        guard let other = world.machine(of: member.rawValue), isOpen(from: localMachine, to: other)
        else { return }
        let sender = process.node.identity.member
        let term = process.status.raft.term
        let moment = world.now.after(microseconds: latency(from: localMachine, to: other))
        for link in links
        where link.isUp && link.channel == .log && touches(link, localMachine, other) {
            let epoch = link.epoch
            let last = link.dialer == localMachine ? link.arrivals.outbound : link.arrivals.inbound
            world.schedule(at: max(moment, last.after(microseconds: 1))) { [self] in
                if link.epoch == epoch {
                    world.nodes[other].process?.add(.steppedDown(sender, in: term))
                }
            }
        }
    }

    private func drop(_ link: Link) {
        link.isUp = false
        link.epoch += 1
        link.inFlight = 0
        link.heldOutbound = []
        link.heldInbound = []
    }

    /// Breaks an exited process's connections; peers notice at once if `closesConnections`, or else by idle timeout.
    func processEnded(_ machine: Int, closesConnections: Bool) {
        for link in links where link.dialer == machine || link.acceptor == machine {
            if link.dialer == machine {
                link.isWanted = false
                link.isDialing = false
            }
            guard link.isUp else { continue }
            let other = link.dialer == machine ? link.acceptor : link.dialer
            let delay =
                closesConnections
                ? latency(from: machine, to: other) : settings.idleTimeoutMicroseconds
            let epoch = link.epoch
            if link.dialer == machine || closesConnections {
                // Do not redial for the exited process; its successor dials on startup.
                drop(link)
                notifyDisconnect(link, other, after: delay)
            } else {
                world.schedule(at: world.now.after(microseconds: delay)) { [self] in
                    if link.epoch == epoch { breakLink(link) }
                }
            }
        }
    }

    private func notifyDisconnect(_ link: Link, _ other: Int, after delay: UInt64) {
        let gone = world.nodes[link.dialer == other ? link.acceptor : link.dialer].identity.member
            .rawValue
        world.nodes[other].process?.after(microseconds: delay) { [self] process in
            switch link.channel {
            case .log: process.add(.disconnected(MemberID(gone)))
            case .forward where link.dialer == other: process.add(.forwardLost(MemberID(gone)))
            case .forward: break
            }
            if link.dialer == other { dial(link, after: 0) }
        }
    }
}
