// FaultPlan+Leader.swift: failures of the leader that leave a quorum, and the rule that they fail no request.
// Belongs here: the fault `leader` and that rule. Never here: whether responses are right (Checkers/).

@testable import Calls

extension FaultPlan {
    /// Kills, pauses or isolates the leader, or cuts its power, if the others stay a quorum.
    func failLeader(_ duration: UInt64) {
        guard let leader = world.clients.operators.leader, leader.isAwake(at: world.now),
            !failedLeaders.contains(leader.machine), 2 * (failedLeaders.count + 1) < world.nodes.count
        else { return }
        failedLeaders.append(leader.machine)
        // A member needs a moment to rejoin.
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
    /// Ends the run if a member fails a client's request although the scenario requires responses.
    ///
    /// - Parameter start: the number of the member's process when the request was sent; nil if it served no clients.
    func checkFailedRequest(_ status: RPCStatus, on node: SimulatedNode, start: Int?) {
        guard setup.requiresResponses, !plan.isOver, let start, node.running(start) != nil,
            status.code == .unavailable
        else { return }
        fail(
            "no failed request",
            "\(node.name) failed a request although it never stopped: \(status.message)")
    }
}

extension SimulatedNode {
    /// The number of its process, if that serves clients.
    var servingProcess: Int? { process.flatMap { $0.servesClients ? $0.number : nil } }
}
