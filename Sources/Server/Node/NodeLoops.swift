// NodeLoops.swift: event loops that are created before their node, so that they can serve liveness probes early.
// Belongs here: the threads, and when the probe ports open. Never here: the responses (HTTP/Endpoints.swift).
// Why: without probes, a kubelet would kill a member that waits for a majority, a discovery service or a slow disk.

internal import Member
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import Settings

/// The client event loops and the ports of `--listen-metrics-urls`; one `ServerNode` later takes ownership of both.
final class NodeLoops {
    let group: MultiThreadedEventLoopGroup
    let set: LoopSet
    private var probes: ProbePorts?

    init(count: Int = 1) {
        group = .named("client loop", count: count)
        set = LoopSet(group: group)
    }

    /// Returns the probe ports, opening them on first use.
    func probePorts(_ configuration: Configuration, logger: Logger) throws(NodeError) -> ProbePorts
    {
        if let probes { return probes }
        let opened = try ProbePorts(configuration, loops: set, logger: logger)
        probes = opened
        return opened
    }

    /// Tries to open the probe ports; if the error persists, the node reports it later.
    func openProbePortsEarly(_ configuration: Configuration, logger: Logger) {
        do throws(NodeError) {
            _ = try probePorts(configuration, logger: logger)
        } catch {
            logger.debug("the metrics ports cannot be opened yet", metadata: ["error": "\(error)"])
        }
    }
}

extension Configuration {
    /// The number of client event loops.
    var loopCount: Int {
        // Leave one processor to the replica. Another loop would add wake-ups but no throughput.
        min(clientLoops > 0 ? clientLoops : max(1, Processors.used - 1), memoryBudget.loopsMax)
    }
}
