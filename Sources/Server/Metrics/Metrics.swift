// Metrics.swift: all metrics of the process, under etcd's names.
// Belongs here: the list, grouped by component. Never here: counting, the text format (MetricRegistry.swift).
// Source: etcd's /metrics. Some *_total metrics are gauges in etcd, and keep that type here.

internal import Etcd
internal import Member
internal import Raft
internal import Settings
import Synchronization

/// The metrics of one process; made once, updated from any thread.
final class Metrics: Sendable {
    let disk: DiskMetrics
    let mvcc: MVCCMetrics
    let lease: LeaseMetrics
    let server: ServerMetrics
    let network: NetworkMetrics
    let memory: MemoryMetrics
    let peers = PeerMetrics()
    let certificates = CertificateMetrics()
    let quotas = QuotaMetrics()
    let restart = RestartMetrics()
    /// True while the probe ports serve, but the client ports have yet to open.
    let awaitsClientPorts = Atomic(false)
    let requests: RequestTimes
    /// Nil if no backups are scheduled, because an alert on backup age would then fire forever.
    let backup: BackupMetrics?
    let archive: ArchiveMetrics
    let standby: StandbyMetrics
    /// Nil if API v2 is disabled.
    let v2: V2Statistics?
    /// Indexed like the `methods` passed to the initializer.
    let methods: [GRPCMethodMetrics]

    private let families: [MetricFamily]
    private let process: ProcessReading

    /// The value of Content-Type for ``exposition()``.
    static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    /// - Parameters:
    ///   - identity: the labels of the info metrics.
    ///   - methods: the gRPC methods to create series for, without duplicates.
    ///   - level: `extensive` adds a latency histogram per method.
    init(
        identity: MetricIdentity, methods: [MetricMethod], level: MetricsLevel,
        makesBackups: Bool = false, servesV2: Bool = false
    ) {
        var registry = MetricRegistry()
        disk = DiskMetrics(&registry)
        mvcc = MVCCMetrics(&registry)
        lease = LeaseMetrics(&registry)
        server = ServerMetrics(&registry)
        network = NetworkMetrics(&registry)
        memory = MemoryMetrics(&registry)
        peers.register(&registry, ownID: identity.memberID)
        certificates.register(&registry)
        quotas.register(&registry)
        restart.register(&registry)
        backup = makesBackups ? BackupMetrics(&registry) : nil
        archive = ArchiveMetrics(&registry, member: identity.memberID)
        standby = StandbyMetrics(&registry)
        v2 = servesV2 ? V2Statistics() : nil
        v2?.register(&registry)
        identity.register(&registry)
        requests = RequestTimes(registry: &registry, methods: methods)
        self.methods = registry.grpcServer(methods, measuresTime: level == .extensive)
        server.snapshotApplies.bind { [peers] in peers.isReceivingSnapshot ? 1 : 0 }
        if let defragment = self.methods.first(where: { $0.method.method == "Defragment" }) {
            disk.defragInflight.bind { defragment.isInFlight ? 1 : 0 }
        }
        let process = ProcessReading()
        registry.process { process.current() }
        self.process = process
        families = registry.families.sorted { $0.name < $1.name }
    }

    /// The text of one scrape.
    func exposition() -> [UInt8] {
        process.refresh()
        var text = ""
        text.reserveCapacity(128 << 10)
        for family in families { family.write(to: &text) }
        return Array(text.utf8)
    }
}

/// The IDs and versions that the info metrics expose.
struct MetricIdentity: Sendable {
    let memberID: MemberID
    /// The version that clients see, such as 3.5.16.
    let serverVersion: String
    /// The major and minor parts of `serverVersion`.
    let clusterVersion: String

    fileprivate func register(_ registry: inout MetricRegistry) {
        registry.info(
            "etcd_server_id", "1, with the member's id as label.", label: "server_id",
            value: memberID.idText)
        registry.info(
            "etcd_server_version", "1, with the served version as label.", label: "server_version",
            value: serverVersion)
        registry.info(
            "martlet_build_info", "1, with Martlet's own version as label.", label: "version",
            value: Product.version)
        registry.info(
            "etcd_cluster_version", "1, with the cluster's version as label.",
            label: "cluster_version", value: clusterVersion)
    }
}

/// Caches the process statistics, which are read once per scrape.
private final class ProcessReading: Sendable {
    private let latest = Mutex(ProcessStatistics())

    func refresh() {
        let statistics = ProcessStatistics.read()
        latest.withLock { $0 = statistics }
    }

    func current() -> ProcessStatistics { latest.withLock { $0 } }
}
