// World+Failover.swift: a leader that dies while all is well is replaced soon.
// Belongs here: when that can be judged, and how long it may take. Never here: elections (Raft).
// Why: faults hide how long members need without them, and for a healed quorum a minute is soon enough.

import Raft

@testable import Member

extension World {
    /// Kills the leader where the others are enough, and wants one of them to campaign, and to take a write,
    /// in time; then it is started again, and has to serve as well.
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
            return fail("failover", "\(what) \(detectionTimeMax(timeout)) us no member has campaigned")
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

    /// The leader, if its death is all that the others would have to cope with: they follow it, and have its whole log
    /// on their disks.
    private var dispensableLeader: SimulatedNode? {
        guard let leader = clients.operators.leader, let raft = leader.process?.replica.node,
            raft.membership.voters.count > 2, !raft.membership.isJoint,
            // What is damaged may keep it from starting again.
            leader.disk.corruptFiles.isEmpty
        else { return nil }
        let areReady = raft.membership.voters.allSatisfy { voter in
            guard voter != raft.id else { return true }
            guard let other = machine(of: voter.rawValue), let process = nodes[other].process else {
                return false
            }
            let follower = process.replica.node
            // A sync may have begun on a disk that was slow: votes would wait for it.
            return follower.leader == raft.id && follower.last == raft.last && !process.isFlushing
                && process.replica.saves.isEmpty && network.link(leader.machine, other, .log).isUp
        }
        return areReady ? leader : nil
    }

    /// Microseconds after which somebody has noticed that the leader is gone.
    ///
    /// - Parameter timeout: the shortest election timeout of those that are left, in milliseconds.
    private func detectionTimeMax(_ timeout: UInt64) -> UInt64 {
        // Chance makes it up to twice as long, and a clock may be slow.
        let byTime: UInt64 = .milliseconds(timeout * 5 / 2)
        guard setup.preVote else { return byTime }
        // A process that dies closes its connections, of which the others hear by the next turn.
        return min(byTime, slowestPacket + .milliseconds(2))
    }

    /// Microseconds after which a write has succeeded: some elections may fail before, one packet be as slow as can be,
    /// and one request be lost.
    private func failoverTimeMax(_ timeout: UInt64) -> UInt64 {
        .milliseconds(10 * timeout) + slowestPacket + .seconds(6)
    }

    /// More microseconds than any way takes: `RandomStream.heavyTail` ends at 80 times its mean.
    private var slowestPacket: UInt64 { 80 * setup.network.delayMicroseconds + 100 }
}
