// FaultPlan+Leader.swift: leader failures that leave a quorum, and the check that no request fails because of them.
// Belongs here: the fault `leader` and that check. Never here: checking the content of responses (Checkers/).

@testable import Calls
@testable import Etcd

extension FaultPlan {
    /// Kills, pauses, isolates or powers off the leader, if the remaining members form a quorum.
    func failLeader(_ duration: UInt64) {
        guard let leader = world.clients.operators.leader, leader.isAwake(at: world.now),
            !failedLeaders.contains(leader.machine),
            2 * (failedLeaders.count + 1) < world.nodes.count
        else { return }
        failedLeaders.append(leader.machine)
        // Count the member as failed for another 500 ms, to give it time to rejoin.
        until(duration + .milliseconds(500)) { [self] in
            failedLeaders.removeAll { $0 == leader.machine }
        }
        switch world.faultRandom.below(4) {
        case 0: stop(leader, .killed, .crash, duration)
        case 1: stop(leader, .powerLost(.nothing), .powerLoss, duration)
        case 2: pause(leader, duration)
        default: isolate(leader.machine, duration)
        }
    }
}

extension World {
    /// Fails the run if a running member returns Unavailable although the scenario requires responses.
    ///
    /// - Parameters:
    ///   - start: the number of the member's process when the request was sent; nil if it served no clients.
    ///   - sent: the time of the request. A leader that has started since then may hold it without its receipt, so its
    ///     outcome stays unknown (Guarantees.md, "Requests during a failover").
    func checkFailedRequest(_ status: RPCStatus, on node: SimulatedNode, start: Int?, sent: Moment)
    {
        guard setup.requiresResponses, !plan.isOver, let start, node.running(start) != nil,
            status.code == .unavailable
        else { return }
        let timeouts: [EtcdError] = [.timeoutConnectionLost, .timeoutLeaderFailure]
        if lastLeaderStart > sent, timeouts.contains(where: { $0.status == status }) { return }
        fail(
            "no failed request",
            "\(node.name) failed a request although it never stopped: \(status.message)")
    }
}

extension SimulatedNode {
    /// The number of the running process; nil unless it serves clients.
    var servingProcess: Int? { process.flatMap { $0.servesClients ? $0.number : nil } }
}
