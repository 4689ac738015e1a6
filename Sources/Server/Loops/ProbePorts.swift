// ProbePorts.swift: the ports for metrics and probes, open from before a node is created until it stops.
// Belongs here: listeners and their handlers. Never here: the responses (HTTP/Endpoints.swift), certificates and
// limits, which are the same as for the client ports (ClientPorts.swift).
// The ports open early because installing a snapshot or joining a cluster can take minutes, and a kubelet that gets no
// response to /livez would restart the process each time. During a restart within the process, the ports close for
// milliseconds, which is harmless because probes retry before they kill a process.

internal import Host
internal import Logging
internal import NIOCore
internal import Settings
internal import Transport

final class ProbePorts {
    private var listeners: [Listener] = []

    /// Opens the ports; until `LoopSet.serveProbes` is called, they report only liveness.
    init(_ configuration: Configuration, loops: LoopSet, logger: Logger) throws(NodeError) {
        guard !configuration.listenMetricsURLs.isEmpty else { return }
        let allowance = ConnectionAllowance(max: configuration.probeConnectionsMax) {
            logger.warning("\($0)")
        }
        do throws(TransportError) {
            let registry = try loops.probeRegistry(logger: logger)
            for url in configuration.listenMetricsURLs {
                let listener = try configuration.listener(
                    at: ClientListener(url: url, servesRPC: false, servesHTTP: true),
                    registry: registry, allowance: allowance)
                listeners.append(listener)
                logger.info("listening for metrics and probes", metadata: ["url": "\(url)"])
            }
        } catch {
            close()
            throw .transport(configuration.explain(error))
        }
    }

    /// Closes the ports; must be called while the event loops still run, but not on one of them.
    func close() {
        for listener in listeners { listener.close() }
    }
}

/// Handles one event loop's requests to the metrics and probe ports.
final class ProbeHandler: HTTPHandler {
    private let endpoints: NIOLoopBoundBox<Endpoints?>

    /// - Parameter endpoints: holds nil while the member has no store.
    init(_ endpoints: NIOLoopBoundBox<Endpoints?>) {
        self.endpoints = endpoints
    }

    func handle(_ request: HTTPRequest, respond: @escaping @Sendable (HTTPResponse) -> Void) {
        guard let endpoints = endpoints.value else {
            return respond(Endpoints.response(withoutStore: request))
        }
        endpoints.handle(request, respond: respond)
    }
}

/// A placeholder for ports that serve no RPCs; never called.
final class NoRPCHandler: RPCHandler {
    func start(_ call: RPCCall) {}
    func received(_ call: RPCCall, _ message: [UInt8]) {}
    func halfClosed(_ call: RPCCall) {}
    func canceled(_ call: RPCCall, _ reason: CancelReason) {}
    func drained(_ call: RPCCall) {}
    func endOfTurn() {}
}
