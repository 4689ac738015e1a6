// ClientPorts.swift: the client ports, opened once the member can serve, and drained at shutdown.
// Belongs here: listeners. Never here: when they may open (Member/Host/ClientGate.swift), the services (LoopSet,
// Services/API).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

final class ClientPorts {
    private let configuration: Configuration
    private let loops: LoopSet
    private let services: ServiceDependencies
    private let logger: Logger
    /// The connection limit that all client ports share.
    private let allowance: ConnectionAllowance
    private var listeners: [Listener] = []
    /// Nil until the ports are open.
    private var registry: HandlerRegistry?

    init(
        configuration: Configuration, loops: LoopSet, services: ServiceDependencies, logger: Logger
    ) {
        self.configuration = configuration
        self.loops = loops
        self.services = services
        self.logger = logger
        let connectionsMax =
            DescriptorLimit.connectionsMax(loops: configuration.loopCount)
            - configuration.probeConnectionsMax
        allowance = ConnectionAllowance(max: connectionsMax) { logger.warning("\($0)") }
    }

    func open(diversion: ClientDiversion) throws(TransportError) {
        let client = try loops.registry(services: services, diversion: diversion)
        registry = client
        // Capture only the counters: the registry retains the metrics, so capturing it would create a retain cycle.
        let network = services.metrics.network
        let counters = client.counters
        network.receivedBytes.bind { counters.counts.messageBytesReceived }
        network.sentBytes.bind { counters.counts.messageBytesSent }
        network.connections.bind { Double(counters.counts.connectionsOpen) }
        network.connectionsAccepted.bind { counters.counts.connectionsAccepted }
        network.connectionsRefused.bind { counters.counts.connectionsRefused }
        network.connectionErrors.bind { counters.counts.connectionErrors }
        // A rotation replaces the key and then the certificate, and a listener must not load them in between.
        services.signer?.folderLock.lock()
        defer { services.signer?.folderLock.unlock() }
        for endpoint in configuration.clientListeners {
            let listener = try configuration.listener(
                at: endpoint, registry: client, allowance: allowance,
                certificates: services.metrics.certificates.clients)
            listeners.append(listener)
            for url in [endpoint.url, endpoint.plainURL].compactMap(\.self) {
                logger.info("listening for client traffic", metadata: ["url": "\(url)"])
            }
        }
        services.metrics.awaitsClientPorts.store(false, ordering: .releasing)
    }

    /// Serves metrics and probes before the client ports open, so that operators can see what a member waits for.
    func serveProbes() {
        guard !configuration.listenMetricsURLs.isEmpty else { return }
        services.metrics.awaitsClientPorts.store(true, ordering: .releasing)
        loops.serveProbes(services: services)
    }

    /// Terminates streams, lets other calls finish, then closes the ports.
    ///
    /// - Parameter awaitsCalls: whether to wait for calls in flight; false if they can no longer complete.
    func close(awaitsCalls: Bool) {
        loops.serveProbes(services: nil)
        for listener in listeners { listener.drain() }
        if awaitsCalls { registry?.awaitDrain() }
        for listener in listeners { listener.close() }
        loops.stop()
    }
}

extension Configuration {
    /// Opens a port for clients, or for metrics and probes; must not be called on an event loop.
    func listener(
        at endpoint: ClientListener, registry: HandlerRegistry, allowance: ConnectionAllowance,
        certificates: ClientCertificates? = nil
    ) throws(TransportError) -> Listener {
        let url = endpoint.url
        var settings = ListenerConfiguration(
            address: url.listenerAddress,
            tls: url.scheme.isSecure ? clientTLS : nil, limits: connectionLimits,
            servesRPC: endpoint.servesRPC, reusesPort: socketReusePort)
        settings.servesHTTP = endpoint.servesHTTP
        settings.clientCertificates = certificates
        settings.acceptsPlainText = endpoint.plainURL != nil
        // Restrict the socket to its owner, as k8s-dqlite does, because its clients are not authenticated.
        if k8sDqlite.isOn { settings.socketMode = 0o600 }
        return try Listener.bind(settings, registry: registry, allowance: allowance)
    }

    /// The relay for clients, such as dqlite's shell, that connect to the peer port with a member's certificate; nil if
    /// that port accepts only members.
    var peerPortCallers: PeerClientRelay? {
        guard k8sDqlite.isOn, let url = listenClientURLs.first else { return nil }
        return PeerClientRelay(servedAt: url.listenerAddress)
    }

    /// The connection limit that all metrics and probe ports share.
    ///
    /// It is separate from the clients' limit, so that clients cannot crowd out the probes and cause a restart.
    var probeConnectionsMax: Int {
        listenMetricsURLs.isEmpty ? 0 : DescriptorLimit.connectionsMax(loops: loopCount) / 8
    }

    var connectionLimits: ConnectionLimits {
        var limits = ConnectionLimits()
        limits.hasSmallBuffers = memoryBudget.isTight
        limits.receiveMessageBytesMax = receiveMessageBytesMax
        // A request is larger as JSON: base64 adds a third, and field names a little more.
        limits.httpBodyBytesMax = max(limits.httpBodyBytesMax, 2 * receiveMessageBytesMax)
        limits.advertisedStreamsMax = maxConcurrentStreams
        // etcd's default, the maximum value, means no limit; keep Transport's limit then, to bound a client's cost.
        if maxConcurrentStreams != .max { limits.liveStreamsMax = Int(maxConcurrentStreams) }
        limits.pingIntervalMinNanoseconds = keepaliveMinTime.nanosecondsClamped
        limits.keepaliveTimeNanoseconds = keepaliveInterval.nanosecondsClamped
        limits.keepaliveTimeoutNanoseconds = keepaliveTimeout.nanosecondsClamped
        return limits
    }

}

extension EndpointURL {
    fileprivate var listenerAddress: ListenerAddress {
        scheme.isUnix ? .unix(path: host) : .tcp(host: host, port: port)
    }
}

/// Opens the client ports on a dedicated thread, as soon as the replica can serve requests.
final class ClientPortOpener: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `gate`; `ports` belongs to the owner, and to the thread while that runs.
    private let monitor = Monitor()
    private var gate = ClientGate()
    private let worker = Worker("port opener")
    private var ports: ClientPorts?
    let diversion = ClientDiversion { Endpoints.isDiagnostic($0) }

    /// Applies the member's current health; the lock keeps an older one from overtaking it.
    func divertClients(by status: SharedStatus) {
        monitor.lock()
        defer { monitor.unlock() }
        let health = status.health
        diversion.set(health.turnsClientsAway, lacksLeader: health.state == .noLeader)
    }

    /// Records a condition that affects when the ports open, and wakes the thread to check again.
    func record(_ reason: ClientGate.Condition) {
        monitor.withLock { gate.record(reason) }
        worker.wake()
    }

    /// - Parameters:
    ///   - peers: tell whether a snapshot is arriving, which explains a long wait.
    ///   - failed: called if a port cannot be opened.
    func start(
        _ ports: ClientPorts, peers: PeerMetrics, logger: Logger,
        failed: @escaping @Sendable (TransportError) -> Void
    ) {
        self.ports = ports
        worker.start { [self] in
            do throws(TransportError) {
                self.ports?.serveProbes()
                guard wait(peers, logger) else { return }
                try self.ports?.open(diversion: diversion)
                logger.info("ready to serve client requests")
                ServiceManager.notifyReady(logger)
            } catch {
                failed(error)
            }
        }
    }

    func stop(awaitsCalls: Bool) {
        worker.stop()
        ports?.close(awaitsCalls: awaitsCalls)
    }

    /// Waits until the ports may open; returns false if the node stops first.
    private func wait(_ peers: PeerMetrics, _ logger: Logger) -> Bool {
        var pause: UInt64 = 0
        while worker.wait(milliseconds: pause) {
            let now = MonotonicClock.now
            switch monitor.withLock({ gate.check(now: now) }) {
            case .open: return true
            case .openWithoutQuorum:
                logger.warning("no quorum yet: serving only requests that do not need one")
                return true
            case .wait(let deadline, let isOverdue):
                if isOverdue, !peers.isReceivingSnapshot {
                    logger.warning("waiting for the other members: nothing can be served yet")
                }
                pause = deadline.since(now)
            }
        }
        return false
    }
}
