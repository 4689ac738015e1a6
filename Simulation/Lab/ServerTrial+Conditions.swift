// ServerTrial+Conditions.swift: stalls, degraded links and round-trip probes in a `ServerTrial`.
// Belongs here: applying the lab's conditions. Never here: their distributions (Lab/Conditions).

import Lab
import Raft

@testable import Member

extension ServerTrial {
    func beginConditions() {
        if settings.affectsNetwork {
            world.network.model = NetworkModel(settings, seed: stallRandom.next())
        }
        world.network.onHeartbeat = { [unowned self] leader, follower in
            heartbeats += 1
            if settings.detector?.usesRoundTrips == true { probe(from: leader, to: follower) }
        }
        world.nodes.forEach(scheduleStall)
        guard settings.detector != nil else { return }
        // Offset the clocks: members that tick in sync would split votes when the jitter is only a few ticks.
        for node in world.nodes {
            let tick = (node.process?.settings.tickMilliseconds ?? 1) * 1000
            node.clock.jump(microseconds: stallRandom.next(below: tick), at: world.now)
        }
    }

    private func scheduleStall(_ node: SimulatedNode) {
        guard let stalls = settings.conditions.stalls else { return }
        world.schedule(after: UInt64(stalls.interval(&stallRandom))) { [self] in
            let end = world.now.after(microseconds: UInt64(stalls.length(&stallRandom)))
            node.pausedUntil = max(node.pausedUntil, end)
            world.schedule(at: end) { [self] in
                world.resume(node)
                scheduleStall(node)
            }
        }
    }

    /// Models a round-trip probe that accompanies a heartbeat, and reports its time to both members' failure detectors.
    private func probe(from leader: Int, to follower: Int) {
        let network: Network = world.network
        let base =
            network.latency(from: leader, to: follower)
            + network.latency(from: follower, to: leader)
        let getsResponse =
            network.isOpen(from: leader, to: follower) && network.isOpen(from: follower, to: leader)
            && world.nodes[follower].isAwake(at: world.now)
        let (time, leaderDelay, followerDelay) = NetworkModel.probe(
            in: &network.model, from: leader, to: follower, now: Int(world.now.microseconds),
            base: Int(base), getsResponse: getsResponse)
        reportRoundTrip(leader, of: follower, time, after: leaderDelay)
        guard network.isOpen(from: leader, to: follower) else { return }
        reportRoundTrip(follower, of: leader, time, after: followerDelay)
    }

    private func reportRoundTrip(
        _ machine: Int, of other: Int, _ microseconds: Int?, after delay: Int
    ) {
        world.schedule(after: UInt64(delay)) { [self] in
            guard world.nodes[machine].isAwake(at: world.now),
                let process = world.nodes[machine].process
            else { return }
            let tick = Double(process.settings.tickMilliseconds * 1000)
            process.replica.raft.noteRoundTrip(
                to: world.nodes[other].identity.member,
                ticks: microseconds.map { Double($0) / tick })
        }
    }
}
