// NodeLoops.swift: the event loops of the next node, which answer liveness probes before that node exists.
// Belongs here: the threads, and when the probe ports open. Never here: the responses (HTTP/Endpoints.swift).
// Without it a kubelet kills a member that waits for a majority, a discovery service or a slow disk.

internal import Member
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import Settings

/// The loops for clients, and the ports of `--listen-metrics-urls`; one node inherits both.
final class NodeLoops {
    let group: MultiThreadedEventLoopGroup
    let set: LoopSet
    private var probes: ProbePorts?

    init(_ budget: MemoryBudget = MemoryBudget()) {
        // One processor is the replica's. Another thread would not serve more, but wake more often for less.
        group = MultiThreadedEventLoopGroup(
            numberOfThreads: min(max(1, Processors.used - 1), budget.loopsMax))
        set = LoopSet(group: group)
    }

    /// The probe ports, opened unless they are open already.
    func probePorts(_ configuration: Configuration, logger: Logger) throws(NodeError) -> ProbePorts
    {
        if let probes { return probes }
        let opened = try ProbePorts(configuration, loops: set, logger: logger)
        probes = opened
        return opened
    }

    /// Opens the probe ports if that is possible yet; the node reports an error that persists.
    func openProbePortsEarly(_ configuration: Configuration, logger: Logger) {
        do throws(NodeError) {
            _ = try probePorts(configuration, logger: logger)
        } catch {
            logger.debug("the metrics ports cannot be opened yet", metadata: ["error": "\(error)"])
        }
    }
}
