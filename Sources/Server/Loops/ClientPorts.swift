// ClientPorts.swift: the ports for clients: opened when there is something to serve, drained at the end.
// Belongs here: listeners. Never here: when they may open (Member/Host/ClientGate.swift), what is served (LoopSet,
// Services/API).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Transport

/// The listeners for clients.
final class ClientPorts {
    private let configuration: Configuration
    private let loops: LoopSet
    private let services: ServiceDependencies
    private let logger: Logger
    /// What all ports for clients may have open.
    private let allowance: ConnectionAllowance
    private var listeners: [Listener] = []
    /// What serves clients, once the ports are open.
    private var registry: HandlerRegistry?

    init(
        configuration: Configuration, loops: LoopSet, services: ServiceDependencies, logger: Logger
    ) {
        self.configuration = configuration
        self.loops = loops
        self.services = services
        self.logger = logger
        let connectionsMax = DescriptorLimit.connectionsMax - configuration.probeConnectionsMax
        allowance = ConnectionAllowance(max: connectionsMax) { logger.warning("\($0)") }
    }

    func open() throws(TransportError) {
        let client = try loops.registry(services: services)
        registry = client
        // The registry holds the services, which hold the metrics: they must not hold it.
        let (network, counters) = (services.metrics.network, client.counters)
        network.receivedBytes.bind { counters.counts.messageBytesReceived }
        network.sentBytes.bind { counters.counts.messageBytesSent }
        network.connections.bind { Double(counters.counts.connectionsOpen) }
        network.connectionsAccepted.bind { counters.counts.connectionsAccepted }
        network.connectionsRefused.bind { counters.counts.connectionsRefused }
        network.connectionErrors.bind { counters.counts.connectionErrors }
        for endpoint in configuration.clientListeners {
            let listener = try configuration.listener(
                at: endpoint, registry: client, allowance: allowance)
            listeners.append(listener)
            for url in [endpoint.url, endpoint.plainURL].compactMap(\.self) {
                logger.info("listening for client traffic", metadata: ["url": "\(url)"])
            }
        }
    }

    /// Has the ports for metrics and probes tell what is known, before there is anything for clients: whoever starts
    /// members one after the other has to see what the first one waits for.
    func serveProbes() {
        guard !configuration.listenMetricsURLs.isEmpty else { return }
        loops.serveProbes(services: services)
    }

    /// Ends streams, lets calls end, then closes.
    ///
    /// - Parameter awaitsCalls: whether the calls there are can still be answered.
    func close(awaitsCalls: Bool) {
        loops.serveProbes(services: nil)
        for listener in listeners { listener.drain() }
        if awaitsCalls { registry?.awaitDrain() }
        for listener in listeners { listener.close() }
        loops.stop()
    }
}

extension Configuration {
    /// Opens a port for clients, or for metrics and probes; not on an event loop.
    func listener(
        at endpoint: ClientListener, registry: HandlerRegistry, allowance: ConnectionAllowance
    ) throws(TransportError) -> Listener {
        let url = endpoint.url
        var settings = ListenerConfiguration(
            address: url.listenerAddress,
            tls: url.scheme.isSecure ? clientTLS : nil, limits: connectionLimits,
            servesRPC: endpoint.servesRPC, reusesPort: socketReusePort)
        settings.servesHTTP = endpoint.servesHTTP
        settings.acceptsPlainText = endpoint.plainURL != nil
        // As k8s-dqlite's, which asks nobody who it is.
        if k8sDqlite.isOn { settings.socketMode = 0o600 }
        return try Listener.bind(settings, registry: registry, allowance: allowance)
    }

    /// Where clients that show a member's certificate at the port for members are served, as dqlite's shell does; nil
    /// if that port is for members alone.
    var peerPortCallers: PeerClientRelay? {
        guard k8sDqlite.isOn, let url = listenClientURLs.first else { return nil }
        return PeerClientRelay(servedAt: url.listenerAddress)
    }

    /// How many connections all ports for metrics and probes may have open.
    ///
    /// A part of their own: clients that take all places must not have the member restarted for its probes.
    var probeConnectionsMax: Int {
        listenMetricsURLs.isEmpty ? 0 : DescriptorLimit.connectionsMax / 8
    }

    /// The bounds of a client's connection.
    var connectionLimits: ConnectionLimits {
        var limits = ConnectionLimits()
        limits.hasSmallBuffers = memoryBudget.isTight
        limits.receiveMessageBytesMax = receiveMessageBytesMax
        // The same request as JSON: base64 makes it a third larger, names a little more.
        limits.httpBodyBytesMax = max(limits.httpBodyBytesMax, 2 * receiveMessageBytesMax)
        limits.advertisedStreamsMax = maxConcurrentStreams
        // The greatest value is etcd's default, and no bound: what a client may cost needs one.
        if maxConcurrentStreams != .max { limits.liveStreamsMax = Int(maxConcurrentStreams) }
        limits.pingIntervalMinNanoseconds = keepaliveMinTime.nanosecondsClamped
        limits.keepaliveTimeNanoseconds = keepaliveInterval.nanosecondsClamped
        limits.keepaliveTimeoutNanoseconds = keepaliveTimeout.nanosecondsClamped
        return limits
    }

    /// Reads the files of TLS for clients, if any port needs them.
    func checkClientTLS() throws(TransportError) {
        let urls = clientListeners.map(\.url) + listenMetricsURLs
        if urls.contains(where: \.scheme.isSecure) { try clientTLS.check() }
    }

    fileprivate var clientTLS: TLSConfiguration {
        TLSConfiguration(
            certificateFile: certFile, keyFile: keyFile,
            trustedCAFile: trustedCAFile.isEmpty ? nil : trustedCAFile,
            revocationFile: clientCRLFile.isEmpty ? nil : clientCRLFile,
            allowedHostnames: clientAllowedHostnames,
            requireClientCertificate: requiresClientCertificate,
            minimumVersion: tlsMinVersion?.transportVersion ?? .tls12,
            maximumVersion: tlsMaxVersion?.transportVersion,
            cipherSuites: cipherSuites.map(\.openSSLName))
    }
}

extension EndpointURL {
    fileprivate var listenerAddress: ListenerAddress {
        scheme.isUnix ? .unix(path: host) : .tcp(host: host, port: port)
    }
}

/// Opens the ports on a thread of its own, as soon as the replica has something to serve.
final class ClientPortOpener: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var but `thread` and `ports`, which belong to the owner
    // and, until it ends, to the thread.
    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var gate = ClientGate()
    private var isStopping = false
    private var thread: SystemThread?
    private var ports: ClientPorts?

    /// The replica has something to serve.
    func allow(_ reason: ClientGate.Reason) {
        monitor.lock()
        defer { monitor.unlock() }
        gate.allow(reason)
        changed.signal()
    }

    /// - Parameter failed: told why a port can't be opened.
    func start(
        _ ports: ClientPorts, logger: Logger, failed: @escaping @Sendable (TransportError) -> Void
    ) {
        self.ports = ports
        thread = SystemThread { [self] in
            do throws(TransportError) {
                self.ports?.serveProbes()
                guard wait(logger) else { return }
                try self.ports?.open()
                logger.info("ready to serve client requests")
                ServiceManager.notifyReady(logger)
            } catch {
                failed(error)
            }
        }
    }

    func stop(awaitsCalls: Bool) {
        monitor.lock()
        isStopping = true
        changed.signal()
        monitor.unlock()
        thread?.join()
        ports?.close(awaitsCalls: awaitsCalls)
    }

    /// Waits until something can be served; false when the node stops before.
    private func wait(_ logger: Logger) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isStopping {
            switch gate.check(now: MonotonicClock.now) {
            case .open: return true
            case .openWithoutQuorum:
                logger.warning("no quorum yet: serving only requests that do not need one")
                return true
            case .wait(let deadline, let isOverdue):
                if isOverdue {
                    logger.warning("waiting for the other members: nothing can be served yet")
                }
                changed.wait(monitor, untilNanoseconds: deadline.milliseconds * 1_000_000)
            }
        }
        return false
    }
}
