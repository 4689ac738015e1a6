// Configuration.swift: all settings of the process, typed and checked.
// Belongs here: the settings and values derived from them. Never here: where a value came from
// (Configuration+Load.swift), flag names and defaults (FlagTable*.swift).

package import Etcd
package import Member

/// The settings of one node.
///
/// Built only by the `load` functions, which run each flag's parser and the cross-checks. Startup later changes some
/// values, such as `dataDirectory`.
package struct Configuration: Sendable, Equatable {
    // Name, directories and listeners.
    package var name = ""
    package var dataDirectory = ""
    /// Whether `--data-dir` was set; otherwise `DefaultDataDirectory` chooses the directory.
    package var isDataDirectoryGiven = false
    /// The directory of the WAL; empty to use the data directory.
    package var walDirectory = ""
    package var listenClientURLs: [EndpointURL] = []
    package var listenClientHTTPURLs: [EndpointURL] = []
    package var listenMetricsURLs: [EndpointURL] = []
    package var listenPeerURLs: [EndpointURL] = []
    /// Whether `listenPeerURLs` is the default because `--listen-peer-urls` was not set.
    package var listensToPeersByDefault = false
    package var advertiseClientURLs: [EndpointURL] = []
    /// Whether other processes may listen on the same ports.
    package var socketReusePort = false
    /// Whether a member without a leader turns clients away instead of serving serializable reads.
    package var closesWhenIsolated = false
    package var closesWhenSick = true

    // Bootstrap and membership.
    package var initialAdvertisePeerURLs: [EndpointURL] = []
    /// Whether `initialAdvertisePeerURLs` has the default value, which says nothing about where the member is.
    package var advertisesDefaultPeerURL = true
    package var initialCluster: [InitialMember] = []
    package var initialClusterToken = ""
    package var discovery = DiscoverySettings()
    package var initialClusterState = InitialClusterState.new
    /// The seeds for automatic membership; empty if it is off.
    package var martletMembers = MemberSeeds()
    /// The file with the secret that members share; empty for none.
    package var joinTokenFile = ""
    /// Whether this member serves as a discovery service for other clusters.
    package var enableDiscoveryService = false
    /// Whether membership changes that could lose the quorum are refused.
    package var strictReconfigCheck = true
    package var maxLearners = 1
    /// Whether the leader promotes every learner once it has caught up.
    package var autoPromote = false
    /// With automatic membership, how long a voter is unfit before a spare takes its vote; 0 for never.
    package var voterReplacementMilliseconds: UInt64 = 0
    /// Whether this member stays or becomes a learner under automatic membership.
    package var neverVotes = false
    /// The name of the rack or zone whose members may fail together; empty for none.
    package var failureDomain = ""

    // Raft.
    package var heartbeatIntervalMilliseconds = 0
    package var electionTimeoutMilliseconds = 0
    /// The threshold of the failure detector; 0 to derive it from the heartbeat interval.
    package var failoverTimeoutMilliseconds = 0
    package var leaderPriority: Int32 = 0
    package var isFailoverAdaptive = true
    package var isQuorumFirst = true
    /// Whether an unresponsive leader is replaced before the election timeout; off if `--election-timeout` is set
    /// without `--martlet-failover-timeout`.
    package var fastFailover = true
    package var preVote = true
    /// Bytes of Raft log retained for lagging members, beyond what crash recovery needs.
    package var logRetentionBytes: Int64 = 0
    /// The rate limit for sending a snapshot to a member; nil for no limit.
    package var snapshotBytesPerSecond: Int64?
    /// The file format that Maintenance.Snapshot sends to clients.
    package var snapshotFormat = SnapshotFormat.etcd
    /// Whether this member prevents the cluster from upgrading to a format with encoded values.
    package var keepsPlainValues = false
    /// The memory limit for the member's caches and buffers; 0 to use the cgroup's limit or the default.
    package var memoryLimitBytes: Int64 = 0
    /// The number of event loops for clients; 0 to derive it from the processors.
    package var clientLoops = 0

    // TLS of the client listeners.
    package var certFile = ""
    package var keyFile = ""
    package var trustedCAFile = ""
    package var clientCertAuth = false
    /// The certificate revocation lists for client certificates; empty for none.
    package var clientCRLFile = ""
    /// A client certificate must be valid for one of these host names; empty to allow any.
    package var clientAllowedHostnames: [String] = []
    /// Whether a self-signed server certificate is generated if `certFile` is empty.
    package var autoTLS = false
    /// Whether `certFile` and `keyFile` were generated by `--auto-tls`.
    package var isSelfSigned = false
    package var selfSignedCertValidityYears = 1
    package var tlsMinVersion: TLSVersionSetting?
    package var tlsMaxVersion: TLSVersionSetting?
    package var cipherSuites: [CipherSuite] = []
    /// Names in `--cipher-suites` that etcd accepts but Martlet ignores as insecure.
    package var obsoleteCipherSuites: [String] = []

    package var peerTLS = PeerTLSSettings()
    /// The folder of a managed CA; empty if the operator provides the certificates.
    package var caDirectory = ""
    /// The given values of `Configuration.inheritedFlags`, each as FLAG=VALUE.
    package var inheritedSettings: [String] = []
    /// With a managed CA, the names of all flags that were given.
    package var givenFlags: [String] = []

    // Limits.
    package var maxRequestBytes = 0
    package var maxTxnOps = 0
    package var maxConcurrentStreams: UInt32 = 0
    /// The maximum size of the database; nil for no quota.
    package var quotaBackendBytes: Int64?

    package var backup = BackupSettings()
    package var standby = StandbySettings()

    // Compaction and watches.
    package var autoCompaction = AutoCompaction.off
    package var compactionBatchLimit = 0
    package var compactionSleepInterval = Duration.zero
    package var cleanupInterval = Duration.seconds(86_400)
    package var watchProgressNotifyInterval = Duration.zero

    // gRPC and HTTP.
    /// The minimum interval between a client's pings; repeated violations cause a GOAWAY.
    package var keepaliveMinTime = Duration.zero
    /// The time without traffic after which the server pings; zero = never.
    package var keepaliveInterval = Duration.zero
    /// How long the server waits for its ping to be acknowledged.
    package var keepaliveTimeout = Duration.zero
    /// Allowed origins; "*" alone = all.
    package var corsOrigins: [String] = []
    /// Allowed Host headers of plain HTTP; "*" alone = all.
    package var hostWhitelist: [String] = []
    package var enableGRPCGateway = true
    package var enableV2 = false
    /// Whether the status page is served, and its underlying report is available without authentication.
    package var servesStatusPage = true
    package var metricsLevel = MetricsLevel.basic

    // Logs.
    package var logLevel = LogSeverity.info
    package var logFormat = LogFormat.json
    package var logOutputs: [LogOutput] = []
    package var enableLogRotation = false
    package var logRotation = Rotation.never
    /// The destination of the audit log; nil if it is off.
    package var auditLogOutput: LogOutput?
    package var auditRotation = Rotation.never
    package var warningApplyDuration = Duration.zero
    package var warningUnaryRequestDuration = Duration.zero

    // Auth.
    package var authToken = AuthTokenSetting.simple
    package var bcryptCost = 0
    var setsMemberLocalAddress = false
    package var authTokenTTLSeconds = 0
    /// Whether Status and MemberList are allowed without authentication.
    package var allowsAnonymousStatus = false
    /// The common names that may change the cluster settings, besides root.
    package var administrators: [String] = []

    /// The k8s-dqlite settings, if this process runs as a replacement for k8s-dqlite.
    package internal(set) var k8sDqlite = K8sDqliteSettings()

    // Unsafe settings.
    /// Skips the fsync of the WAL and of the database, so a host crash may lose acknowledged writes.
    package var unsafeNoFsync = false
    package var forceNewCluster = false
    /// Unsupported settings, which make a first start fail.
    package var unsupportedSettings: [UnsupportedSetting] = []

    /// Warnings from the flag parser that is running; `apply` collects and clears them after each flag.
    var parserWarnings: [String] = []

    /// Whether any log goes to a file, which has to be reopened after external rotation.
    package var writesFiles: Bool {
        let isFile = logOutputs.contains { if case .file = $0 { true } else { false } }
        if case .file = auditLogOutput { return true }
        return isFile
    }

    /// Whether client listeners request and verify a client certificate.
    ///
    /// As in etcd, setting a trusted CA is enough to require client certificates.
    package var requiresClientCertificate: Bool { clientCertAuth || !trustedCAFile.isEmpty }

    /// The client listeners, with the protocols that each one serves.
    ///
    /// If `--listen-client-http-urls` is set, the other client URLs serve only gRPC; a URL in both lists serves both.
    package var clientListeners: [ClientListener] {
        let split = !listenClientHTTPURLs.isEmpty
        let rpc = listenClientURLs.map { url in
            ClientListener(
                url: url, servesRPC: true, servesHTTP: !split || listenClientHTTPURLs.contains(url))
        }
        let http = listenClientHTTPURLs.filter { !listenClientURLs.contains($0) }
        let all = rpc + http.map { ClientListener(url: $0, servesRPC: false, servesHTTP: true) }
        return all.reduce(into: []) { listeners, next in
            let index = listeners.firstIndex { $0.joined(with: next) != nil }
            if let index, let joined = listeners[index].joined(with: next) {
                listeners[index] = joined
            } else {
                listeners.append(next)
            }
        }
    }

    /// The maximum time that a request may take in the replica: 5 s plus two election timeouts, as in etcd.
    package var requestTimeout: Duration { .milliseconds(5000 + 2 * electionTimeoutMilliseconds) }

    /// The minimum lease TTL: 1.5 election timeouts, rounded up to whole seconds.
    package var minimumLeaseTTLSeconds: Int64 {
        Int64((electionTimeoutMilliseconds * 3 / 2 + 999) / 1000)
    }

    /// The maximum size of a client's message: the request limit plus 512 KiB of overhead.
    package var receiveMessageBytesMax: Int { maxRequestBytes + 524_288 }
}

package struct ClientListener: Hashable, Sendable {
    package var url: EndpointURL
    /// The plaintext URL, if this listener serves both TLS and plaintext on one address.
    package var plainURL: EndpointURL?
    package let servesRPC: Bool
    package let servesHTTP: Bool

    package init(
        url: EndpointURL, plainURL: EndpointURL? = nil, servesRPC: Bool, servesHTTP: Bool
    ) {
        self.url = url
        self.plainURL = plainURL
        self.servesRPC = servesRPC
        self.servesHTTP = servesHTTP
    }

    /// Merges a TLS and a plaintext listener that have the same address and protocols; nil for any other pair.
    fileprivate func joined(with other: ClientListener) -> ClientListener? {
        let isSameAddress =
            url.host == other.url.host && url.port == other.url.port
            && url.scheme.isUnix == other.url.scheme.isUnix
            && (url.port != 0 || url.scheme.isUnix)
        guard isSameAddress, plainURL == nil, url.scheme.isSecure != other.url.scheme.isSecure,
            servesRPC == other.servesRPC, servesHTTP == other.servesHTTP
        else { return nil }
        var joined = url.scheme.isSecure ? self : other
        joined.plainURL = url.scheme.isSecure ? other.url : url
        return joined
    }
}

/// A setting that must not be ignored at a first start, and why.
package struct UnsupportedSetting: Equatable, Sendable {
    package let setting: String
    package let reason: String
}

/// One member of `--initial-cluster`.
package struct InitialMember: Hashable, Sendable {
    /// Empty for a member that was added but has not started.
    package let name: String
    package var peerURLs: [EndpointURL]

    package init(name: String, peerURLs: [EndpointURL]) {
        self.name = name
        self.peerURLs = peerURLs
    }
}

/// Whether the first start bootstraps a cluster or joins one.
package enum InitialClusterState: String, Sendable, CaseIterable {
    case new, existing
}

package enum MetricsLevel: String, Sendable, CaseIterable {
    case basic
    /// Adds a latency histogram for each RPC.
    case extensive
}

package enum LogFormat: String, Sendable, CaseIterable {
    case json, console
}

/// The values of `--log-level`, with etcd's names.
package enum LogSeverity: String, Sendable, CaseIterable {
    case debug, info, warn, error, dpanic, panic, fatal
}

/// One destination in `--log-outputs`.
package enum LogOutput: Hashable, Sendable {
    case standardError
    case standardOutput
    case file(path: String)
}

/// A protocol version of `--tls-min-version` and `--tls-max-version`.
package enum TLSVersionSetting: String, Sendable, Comparable, CaseIterable {
    case tls12 = "TLS1.2"
    case tls13 = "TLS1.3"

    package static func < (left: TLSVersionSetting, right: TLSVersionSetting) -> Bool {
        left.rawValue < right.rawValue
    }
}
