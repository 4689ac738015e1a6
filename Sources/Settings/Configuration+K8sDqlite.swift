// Configuration+K8sDqlite.swift: translates k8s-dqlite's flags and storage directory into an ordinary configuration.
// Belongs here: that mapping. Never here: the flags (FlagTable+K8sDqlite.swift), joining a cluster, migrating data.

internal import Etcd

extension Configuration {
    /// Martlet flags that are rejected because the storage directory or a k8s-dqlite flag determines them.
    private static let derivedFlags: Set<String> = [
        "name", "data-dir", "config-file", "listen-client-urls", "listen-client-http-urls",
        "advertise-client-urls", "listen-peer-urls", "initial-advertise-peer-urls",
        "initial-cluster", "initial-cluster-state", "initial-cluster-token", "discovery-srv",
        "discovery-srv-name",
    ]

    /// The default of `--max-request-bytes`: gRPC's 4 MiB, which k8s-dqlite accepts, plus transaction overhead.
    private static let k8sDqliteRequestBytes = (4 << 20) + (64 << 10)

    /// Parses a k8s-dqlite command line, which may also contain Martlet's own flags.
    ///
    /// - Parameters:
    ///   - environment: only used to warn that etcd's and dqlite's variables are ignored.
    ///   - readFile: returns the text of a file; nil if the file does not exist.
    static func load(
        k8sDqlite flags: CommandLineFlags, environment: [String: String],
        readFile: (String) throws(ConfigurationError) -> String?
    ) throws(ConfigurationError) -> Outcome {
        var own = GivenSettings()
        var others = GivenSettings()
        for item in flags.items {
            let label = "--\(item.name)"
            if let flag = FlagTable.k8sDqlite.first(where: { $0.name == item.name }) {
                own.set(flag, as: item.name, text: item.text, label: label)
            } else if let flag = FlagTable.flag(named: item.name) {
                guard !derivedFlags.contains(flag.name), !flag.name.hasPrefix("peer-") else {
                    throw .conflict(
                        text:
                            "\(label) cannot be used with --\(FlagTable.storageFlag), which determines this setting"
                    )
                }
                others.set(flag, as: item.name, text: item.text, label: label)
            }
        }
        let variables = environment.keys.filter {
            $0.hasPrefix("ETCD_") && FlagTable.name(forVariable: $0) != nil
                || ["LIBRAFT_TRACE", "LIBDQLITE_TRACE"].contains($0)
        }
        if !variables.isEmpty {
            own.warnings.append(
                """
                no effect: \(variables.sorted().joined(separator: ", ")): environment variables are \
                ignored with --\(FlagTable.storageFlag); use flags, such as --log-level=debug for verbose \
                logs
                """)
        }
        var configuration = Configuration()
        try configuration.apply(FlagTable.k8sDqlite, &own)
        let directory = configuration.k8sDqlite.directory
        let folder = try StorageFolder(directory, read: readFile)
        configuration.k8sDqlite.folder = folder
        own.warnings += folder.warnings
        try configuration.apply(FlagTable.all, &others)
        try configuration.applyStorageFolder(others)
        if others.setting("martlet-failure-domain") == nil {
            do throws(ConfigurationError) {
                configuration.failureDomain = try StorageFolder.failureDomain(
                    in: directory, read: readFile)
            } catch {
                // Earlier releases start whatever the file holds.
                own.warnings.append("no effect: \(error)")
            }
        }
        try configuration.complete(with: &others, opensPorts: true)
        configuration.listensToPeersByDefault = false
        if !configuration.k8sDqlite.isSecure {
            own.warnings.append(
                "--enable-tls=false: anyone who can reach \(configuration.name) can read and write all data"
            )
        }
        return .run(configuration, warnings: own.warnings + others.warnings)
    }

    /// Derives the member's settings from k8s-dqlite's flags and files.
    private mutating func applyStorageFolder(_ others: GivenSettings) throws(ConfigurationError) {
        let settings = k8sDqlite
        guard let address = settings.folder.address, let url = settings.peerURL(of: address) else {
            throw .conflict(
                text:
                    """
                    \(settings.directory) has neither info.yaml (existing node) nor init.yaml (new node): \
                    create init.yaml with "Address: HOST:PORT" and, to join a cluster, "Cluster:" with \
                    a list of HOST:PORT
                    """
            )
        }
        name = address
        dataDirectory = settings.dataDirectory
        listenPeerURLs = [url]
        initialAdvertisePeerURLs = [url]
        if settings.isSecure {
            peerTLS = PeerTLSSettings(
                sharedCertFile: settings.certificateFile, keyFile: settings.keyFile)
        }
        if let listen = settings.listenURL {
            listenClientURLs = [listen]
            advertiseClientURLs = [listen]
        }
        if settings.servesMetrics, let url = settings.metricsURL { listenMetricsURLs.append(url) }
        if others.setting("max-request-bytes") == nil {
            maxRequestBytes = Self.k8sDqliteRequestBytes
        }
        logLevel = settings.isDebug ? .debug : settings.logLevel
        watchProgressNotifyInterval = settings.progressInterval
    }
}
