// WaitingProbes.swift: answers liveness probes while the process has no node: it migrates, or waits for others.
// Belongs here: a thread and the ports for that time. Never here: the responses (HTTP/Endpoints.swift).
// Without it a kubelet kills a member that waits for a majority, a discovery service or a slow disk.

internal import Logging
internal import NIOCore
internal import NIOPosix
internal import Settings

/// The ports of `--listen-metrics-urls`, open until a node opens them itself.
struct WaitingProbes {
    private let group: MultiThreadedEventLoopGroup
    private let ports: ProbePorts

    /// Nil if there are no such ports, or they can't be opened yet; the node reports why.
    init?(_ configuration: Configuration) {
        guard !configuration.listenMetricsURLs.isEmpty else { return nil }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let quiet = Logger(label: "probes") { _ in SwiftLogNoOpLogHandler() }
        do throws(NodeError) {
            ports = try ProbePorts(configuration, loops: LoopSet(group: group), logger: quiet)
        } catch {
            group.shutdownGracefully { _ in }
            return nil
        }
        self.group = group
    }

    func close() {
        ports.close()
        group.shutdownGracefully { _ in }
    }
}
