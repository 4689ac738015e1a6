// LoopSet.swift: the services of every event loop, each created on its own loop.
// Belongs here: one RequestRouter, WatchHub and LoopStore per loop, for all listeners. Never here: their behavior.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Query
internal import Services
internal import Storage
internal import Transport

/// The shared objects and settings from which each loop builds its services.
struct ServiceDependencies: Sendable {
    let identity: Identity
    let limits: RouterLimits
    let status: SharedStatus
    let pages: PageStore
    let inbox: ReplicaInbox
    let pool: ComputePool
    let queryPool: ComputePool
    let diskPools: DiskPools
    let memory: NodeMemory
    let loopCount: Int
    let queries: QuerySlots
    let activity: Activity
    let metrics: Metrics
    let logger: Logger
    let observer: ObserverSettings
    let fragmentBytesMax: Int
    let progressMilliseconds: UInt64
    let corsOrigins: [String]
    let hostWhitelist: [String]
    let servesGateway: Bool
    let reporter: ClusterReporter
    let servesStatusPage: Bool
    let v2Hint: RateLimitedWarning
    /// Nil if API v2 is disabled.
    let v2: V2Statistics?
    /// Nil unless the member is configured as a standby.
    let relay: RelayLoop?
    /// Nil unless the member manages a CA.
    let signer: CAKeeper?
    let config: ConfigKeeper?
    /// Nil if the discovery service is disabled.
    let discovery: V2Statistics?
}

/// The services of one loop; confined to it.
final class LoopServices {
    let router: RequestRouter
    let environment: NIOLoopEnvironment
    let calls: CallRunner
    let page: StatusPage?
    let gateway: Gateway
    let v2: V2Endpoints?
    let discovery: DiscoveryEndpoints?

    init(_ dependencies: ServiceDependencies, loop: any EventLoop, index: Int, mailbox: LoopMailbox)
    {
        let environment = NIOLoopEnvironment(
            loop: loop, inbox: dependencies.inbox, pool: dependencies.pool,
            queryPool: dependencies.queryPool, diskPools: dependencies.diskPools)
        let logger = dependencies.logger
        let store = LoopStore(pages: dependencies.pages) { [inbox = dependencies.inbox] error in
            logger.error("a read failed with a storage error", metadata: ["error": "\(error)"])
            inbox.add(.corrupt(error))
        }
        let budget = dependencies.memory.budget
        let loopCount = dependencies.loopCount
        store.longReadsMax = budget.longReadsMax(loops: loopCount)
        let memory = MemoryAccount(dependencies.memory.clients)
        let context = ServiceContext(
            identity: dependencies.identity, limits: dependencies.limits,
            status: dependencies.status, store: store,
            environment: environment, loop: Int32(index), pages: dependencies.pages,
            queries: dependencies.queries, memory: memory)
        context.relay = dependencies.relay?.sender(on: loop)
        context.signer = dependencies.signer
        context.configPreparer = dependencies.config
        context.bundle = { [observer = dependencies.reporter.observer] in
            observer.bundle().encoded()
        }
        page =
            dependencies.servesStatusPage
            ? StatusPage(reporter: dependencies.reporter, loop: loop) : nil
        let hub = WatchHub(
            identity: dependencies.identity, status: dependencies.status, store: store,
            environment: environment,
            loop: Int32(index), fragmentBytesMax: dependencies.fragmentBytesMax,
            progressMilliseconds: dependencies.progressMilliseconds, memory: memory)
        hub.constrain(to: budget, loops: loopCount)
        let router = RequestRouter(context: context, watches: hub)
        context.reporter = {
            [reporter = dependencies.reporter, weak router] request, caller, done in
            reporter.collect(on: loop) { shared in
                let reports = reporter.observer.shown(
                    shared, for: request, rights: caller.rights,
                    seesNames: router?.seesNames(caller) ?? false)
                done(ClusterReport(reports: reports).encoded())
            }
        }
        self.router = router
        self.environment = environment
        let observer = CallObserver(dependencies.observer) { router.userName(of: $0) }
        calls = CallRunner(
            router: router, metrics: dependencies.metrics, observer: observer,
            activity: dependencies.activity, loop: index)
        gateway = Gateway(
            calls: calls, context: router.context,
            messageBytesMax: dependencies.limits.receiveMessageBytesMax)
        v2 = dependencies.v2.map {
            V2Endpoints(
                router: router, statistics: $0, peers: dependencies.metrics.peers,
                observer: observer,
                expiresKeys: index == 0)
        }
        discovery = dependencies.discovery.map {
            DiscoveryEndpoints(
                router: router, statistics: $0, observer: observer,
                expiresKeys: index == 0 && dependencies.v2 == nil)
        }
        environment.refused = { [weak router] request in
            guard case .call(let ticket) = request.origin else { return }
            router?.take(.failure(ticket, EtcdError.tooManyRequests.status))
        }
        mailbox.receiver = { [weak router] in router?.take($0) }
    }
}

/// All loops with their mailboxes and, once they serve, their services.
final class LoopSet: Sendable {
    let mailboxes: [LoopMailbox]
    private let group: MultiThreadedEventLoopGroup
    // One box per loop, accessed only on that loop.
    private let services: [NIOLoopBoundBox<LoopServices?>]
    /// Each loop's endpoints for the metrics and probe ports; nil while there are no services.
    private let probes: [NIOLoopBoundBox<Endpoints?>]

    init(group: MultiThreadedEventLoopGroup) {
        self.group = group
        let loops = Array(group.makeIterator())
        for loop in loops { loop.execute(SystemThread.useBatchScheduling) }
        mailboxes = loops.map { LoopMailbox(loop: $0) }
        services = loops.map { .makeEmptyBox(valueType: LoopServices.self, eventLoop: $0) }
        probes = loops.map { .makeEmptyBox(valueType: Endpoints.self, eventLoop: $0) }
    }

    /// Memory reserved for connections to the metrics and probe ports, so that clients cannot exhaust it.
    private static let probeBytes = 8 << 20

    /// The handlers for the metrics and probe ports, which are open even while there are no services.
    func probeRegistry(logger: Logger) throws(TransportError) -> HandlerRegistry {
        try HandlerRegistry(
            group: group, methods: [], memory: ClientMemory(capacity: Self.probeBytes),
            rpc: { _, _ in NoRPCHandler() },
            http: { [probes] index, _ in ProbeHandler(probes[index]) },
            report: TransportEvent.logging(to: logger))
    }

    /// Connects the metrics and probe ports to the services, or disconnects them if `dependencies` is nil.
    func serveProbes(services dependencies: ServiceDependencies?) {
        for (index, box) in probes.enumerated() {
            box.eventLoop.execute { [self] in
                guard let dependencies else {
                    box.value = nil
                    return
                }
                box.value = endpoints(
                    .metrics, loopServices(dependencies, index, box.eventLoop), dependencies)
            }
        }
    }

    /// The handlers for the client ports.
    func registry(services dependencies: ServiceDependencies, diversion: ClientDiversion)
        throws(TransportError)
        -> HandlerRegistry
    {
        try HandlerRegistry(
            group: group, methods: Method.table, memory: dependencies.memory.clients,
            diversion: diversion,
            rpc: { [self] index, loop in
                let services = loopServices(dependencies, index, loop)
                return LoopRPCHandler(
                    calls: services.calls, environment: services.environment)
            },
            http: { [self] index, loop in
                endpoints(.client, loopServices(dependencies, index, loop), dependencies)
            },
            report: TransportEvent.logging(to: dependencies.logger))
    }

    /// Releases the services; call after the listeners have closed.
    func stop() {
        for box in services {
            box.eventLoop.execute {
                // Pending calls retain the services, so abandon them to break the cycle.
                box.value?.router.abandon()
                box.value = nil
            }
        }
    }

    private func endpoints(
        _ set: EndpointSet, _ services: LoopServices, _ dependencies: ServiceDependencies
    ) -> Endpoints {
        let endpoints = Endpoints(
            set: set, router: services.router,
            gateway: set == .client && dependencies.servesGateway ? services.gateway : nil,
            v2: set == .client ? services.v2 : nil,
            discovery: set == .client ? services.discovery : nil, metrics: dependencies.metrics,
            corsOrigins: dependencies.corsOrigins,
            hostWhitelist: dependencies.hostWhitelist)
        endpoints.page = services.page
        endpoints.v2Hint = dependencies.v2Hint
        return endpoints
    }

    private func loopServices(
        _ dependencies: ServiceDependencies, _ index: Int, _ loop: any EventLoop
    ) -> LoopServices {
        if let instance = services[index].value { return instance }
        let instance = LoopServices(
            dependencies, loop: loop, index: index, mailbox: mailboxes[index])
        services[index].value = instance
        return instance
    }
}

extension TransportEvent {
    /// Logs events; a refusal that repeats for one host is throttled like a peer's failed handshakes.
    fileprivate static func logging(to logger: Logger) -> @Sendable (TransportEvent) -> Void {
        let limits = PeerLimits()
        let repeats = PeerFailureThrottle(
            intervalNanoseconds: limits.failureReportNanoseconds,
            reportsMax: limits.failureReportsMax)
        return { event in
            let key = event.refusalKey
            guard
                let count = key.map({ repeats.count($0, at: Int64(MonotonicClock.nanoseconds)) })
                    ?? 1
            else { return }
            logger.log(
                level: event.level, "\(event)",
                metadata: count > 1 ? ["lines left out": "\(count - 1)"] : nil)
        }
    }

    /// The key that identifies repeats of a refusal: its text without the peer's port; nil for other events.
    private var refusalKey: String? {
        switch self {
        case .handshakeFailed(let peer, _, _), .plainTextOnTLS(let peer), .tlsOnPlainText(let peer):
            "\(self)".replacing(
                peer, with: peer.lastIndex(of: ":").map { peer[..<$0] } ?? peer[...])
        default: nil
        }
    }

    // Events that any client can cause by disconnecting are debug; those that need an operator are warnings.
    fileprivate var level: Logger.Level {
        switch self {
        case .connectionFailed, .protocolError, .connectionTimedOut: .debug
        case .certificatesReloaded: .info
        case .connectionRefused, .handshakeFailed, .plainTextOnTLS, .tlsOnPlainText,
            .enhanceYourCalm, .callsRefused, .certificateReloadFailed,
            .certificateWarning:
            .warning
        }
    }
}
