// World+Failover.swift: checks that a healthy cluster replaces a killed leader promptly.
// Belongs here: the check's preconditions and deadlines. Never here: elections (Raft).
// Why: faults mask failover time during the run, and the liveness check allows a whole minute.

import Raft

@testable internal import Etcd
@testable import Member

extension World {
    /// Kills the leader, checks that its peers campaign and accept a write in time, then checks that it can restart.
    func checkFailover() {
        var found: SimulatedNode?
        run(until: now.after(microseconds: .seconds(2))) {
            found = dispensableLeader
            return found != nil
        }
        guard failure == nil, let leader = found else { return }
        note(.phase, -1, 3, 0, "failover")
        let others = votingNodes.filter { $0 !== leader }
        let timeouts = others.compactMap { $0.process?.settings.electionTimeoutMilliseconds }
        let timeout = timeouts.min() ?? 0
        let began = now
        end(leader, .killed)
        var isServed = false
        writeUntilSuccess(others.map(\.machine)) { isServed = true }
        let isDetected = {
            others.contains { ($0.process?.replica.node.role ?? .follower) != .follower }
        }
        run(until: began.after(microseconds: detectionTimeMax(timeout)), unless: isDetected)
        guard failure == nil else { return }
        let what = "leader \(leader.name) was killed, and after"
        guard isDetected() else {
            return fail(
                "failover", "\(what) \(detectionTimeMax(timeout)) us no member has campaigned")
        }
        run(until: began.after(microseconds: failoverTimeMax(timeout))) { isServed }
        guard failure == nil else { return }
        guard isServed else {
            return fail("failover", "\(what) \(failoverTimeMax(timeout)) us no write has succeeded")
        }
        if now.since(began) < .milliseconds(timeout) { marks.reach(.replacedWithinTimeout) }
        restart(leader)
    }

    private func restart(_ node: SimulatedNode) {
        start(node)
        var isServed = false
        writeUntilSuccess([node.machine]) { isServed = true }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { isServed }
        guard failure == nil, !isServed else { return }
        fail("failover", "\(node.name) was restarted but does not serve requests")
    }

    /// The leader, if there are at least three voters and all others follow it and have persisted its whole log.
    private var dispensableLeader: SimulatedNode? {
        guard let leader = clients.operators.leader, let raft = leader.process?.replica.node,
            raft.membership.voters.count > 2, !raft.membership.isJoint,
            // Corrupt files could prevent the leader from restarting.
            leader.disk.corruptFiles.isEmpty
        else { return nil }
        let areReady = raft.membership.voters.allSatisfy { voter in
            guard voter != raft.id else { return true }
            guard let other = machine(of: voter.rawValue), let process = nodes[other].process else {
                return false
            }
            let follower = process.replica.node
            // A sync that started while the disk was slow would delay votes.
            return follower.leader == raft.id && follower.last == raft.last && !process.isFlushing
                && process.replica.saver.saves.isEmpty
                && network.link(leader.machine, other, .log).isUp
        }
        return areReady ? leader : nil
    }

    /// Returns the deadline, in microseconds, for some member to detect the leader's failure.
    ///
    /// - Parameter timeout: the shortest election timeout among the remaining voters, in milliseconds.
    private func detectionTimeMax(_ timeout: UInt64) -> UInt64 {
        // Jitter can double the timeout, and a clock may run slow.
        let byTime: UInt64 = .milliseconds(timeout * 5 / 2)
        guard setup.preVote else { return byTime }
        // With pre-vote, peers do not wait for the timeout: they react when the killed process's connections close.
        return min(byTime, slowestPacket + .milliseconds(2))
    }

    /// Returns the write deadline in microseconds, allowing for failed elections, a slow packet and a lost request.
    private func failoverTimeMax(_ timeout: UInt64) -> UInt64 {
        .milliseconds(10 * timeout) + slowestPacket + .seconds(6)
    }

    /// An upper bound on link latency in microseconds; `RandomStream.heavyTail` stays below 80 times its mean.
    private var slowestPacket: UInt64 { 80 * setup.network.delayMicroseconds + 100 }
}
