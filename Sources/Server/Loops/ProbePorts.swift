// ProbePorts.swift: the ports for metrics and probes, open from before a node exists until it stops.
// Belongs here: listening, and who answers. Never here: the answers (HTTP/Endpoints.swift), certificates and bounds,
// which are those of the ports for clients (ClientPorts.swift).
// Why so early: to install a snapshot, or to be taken in by a cluster, takes minutes. A kubelet that got no answer to
// /livez ended the process meanwhile, and the next one began from the beginning. Between two nodes of one process the
// ports are closed for milliseconds, which probes forgive: they ask again before they have anything ended.

internal import Logging
internal import NIOCore
internal import Settings
internal import Transport

/// The listeners for metrics and probes.
final class ProbePorts {
    private var listeners: [Listener] = []

    /// Opens the ports; until `LoopSet.serveProbes` they tell that the process lives, and nothing else.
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

    /// Closes the ports; not on an event loop, and while these still run.
    func close() {
        for listener in listeners { listener.close() }
    }
}

/// Answers the requests of one event loop that come by these ports.
final class ProbeHandler: HTTPHandler {
    private let endpoints: NIOLoopBoundBox<Endpoints?>

    /// - Parameter endpoints: empty as long as there is no store.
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

/// Stands where a handler of RPCs is due: these ports serve none, so it is never called.
final class NoRPCHandler: RPCHandler {
    func start(_ call: RPCCall) {}
    func received(_ call: RPCCall, _ message: [UInt8]) {}
    func halfClosed(_ call: RPCCall) {}
    func canceled(_ call: RPCCall, _ reason: CancelReason) {}
    func drained(_ call: RPCCall) {}
    func endOfTurn() {}
}
