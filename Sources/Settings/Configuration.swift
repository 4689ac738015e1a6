// Configuration.swift: everything the process was told, checked and typed. Belongs here: the
// settings and what follows from them. Never here: where a value came from
// (Configuration+Load.swift), its flag and default text (FlagTable*.swift). Defaults stand once, in
// the flag table.

package import Etcd
package import Member

/// The settings of one node.
///
/// Built by ``load(arguments:environment:readFile:)`` only, so each value has passed its flag's
/// parser and the cross checks.
package struct Configuration: Sendable, Equatable {
    // Identity and places.
    package var name = ""
    package var dataDirectory = ""
    /// Whether a setting names it; otherwise `DefaultDataDirectory` chooses.
    package var isDataDirectoryGiven = false
    /// Where the log is to lie; empty for the data directory.
    package var walDirectory = ""
    package var listenClientURLs: [EndpointURL] = []
    package var listenClientHTTPURLs: [EndpointURL] = []
    package var listenMetricsURLs: [EndpointURL] = []
    package var listenPeerURLs: [EndpointURL] = []
    /// Whether that is the default, which nobody asked for.
    package var listensToPeersByDefault = false
    package var advertiseClientURLs: [EndpointURL] = []
    /// Whether other processes may listen on the same ports.
    package var socketReusePort = false

    // The cluster at its first start.
    package var initialAdvertisePeerURLs: [EndpointURL] = []
    package var initialCluster: [InitialMember] = []
    package var initialClusterToken = ""
    /// Where DNS names the members instead of `--initial-cluster`.
    package var discovery = DiscoverySettings()
    package var initialClusterState = InitialClusterState.new
    /// Where a member that organises itself looks for the others; empty for one that does not.
    package var martletMembers = MemberSeeds()
    /// The file with the secret that members share; empty for none.
    package var joinTokenFile = ""
    /// Whether initial members of other clusters can register here.
    package var enableDiscoveryService = false
    /// Whether membership changes that could lose the quorum are refused.
    package var strictReconfigCheck = true
    package var maxLearners = 1
    /// Whether the leader promotes every learner once it has caught up.
    package var autoPromote = false

    // Raft.
    package var heartbeatIntervalMilliseconds = 0
    package var electionTimeoutMilliseconds = 0
    /// The threshold of the failure detector; 0 to derive it from the heartbeat interval.
    package var failoverTimeoutMilliseconds = 0
    /// Whether an unresponsive leader is replaced before the election timeout: not if only that timeout was given.
    package var fastFailover = true
    /// Whether a member asks, before it campaigns, if it could win.
    package var preVote = true
    /// Bytes of the log that are kept for members that are behind, beyond what recovery needs.
    package var logRetentionBytes: Int64 = 0
    /// How fast a snapshot is sent to a member; nil for as fast as the connection takes it.
    package var snapshotBytesPerSecond: Int64? = 64 << 20
    /// What Maintenance.Snapshot sends to clients.
    package var snapshotFormat = SnapshotFormat.etcd
    /// Whether this member keeps the cluster from a format with encoded values.
    package var keepsPlainValues = false
    /// The memory within which the member keeps its caches and buffers; 0 for the limit of its control group alone.
    package var memoryLimitBytes: Int64 = 0

    // TLS of the client listeners.
    package var certFile = ""
    package var keyFile = ""
    package var trustedCAFile = ""
    package var clientCertAuth = false
    /// Lists of client certificates that count no more; empty for none.
    package var clientCRLFile = ""
    /// Host names of which a client's certificate must carry one; empty for any.
    package var clientAllowedHostnames: [String] = []
    /// Whether a certificate for clients is made where none is given: `--auto-tls`.
    package var autoTLS = false
    /// Whether `certFile` and `keyFile` are of that make.
    package var isSelfSigned = false
    /// How long a certificate of our own make is valid.
    package var selfSignedCertValidityYears = 1
    package var tlsMinVersion: TLSVersionSetting?
    package var tlsMaxVersion: TLSVersionSetting?
    package var cipherSuites: [CipherSuite] = []
    /// Names of `--cipher-suites` that etcd knows and TLS 1.2 should no longer use.
    package var obsoleteCipherSuites: [String] = []

    // TLS between members.
    package var peerTLS = PeerTLSSettings()

    // Limits.
    package var maxRequestBytes = 0
    package var maxTxnOps = 0
    package var maxConcurrentStreams: UInt32 = 0
    /// The greatest size of the database; nil = none.
    package var quotaBackendBytes: Int64?

    // Backups.
    package var backup = BackupSettings()

    // Compaction and watches.
    package var autoCompaction = AutoCompaction.off
    package var compactionBatchLimit = 0
    package var compactionSleepInterval = Duration.zero
    package var watchProgressNotifyInterval = Duration.zero

    // gRPC and HTTP.
    /// The least time between pings of a client; more often is answered with GOAWAY.
    package var keepaliveMinTime = Duration.zero
    /// The time without traffic after which the server pings; zero = never.
    package var keepaliveInterval = Duration.zero
    /// How long the server waits for the answer to its ping.
    package var keepaliveTimeout = Duration.zero
    /// Allowed origins; "*" alone = all.
    package var corsOrigins: [String] = []
    /// Allowed Host headers of plain HTTP; "*" alone = all.
    package var hostWhitelist: [String] = []
    package var enableGRPCGateway = true
    package var enableV2 = false
    /// Whether anybody may read the status page, and the report behind it.
    package var servesStatusPage = true
    package var metricsLevel = MetricsLevel.basic

    // Logs.
    package var logLevel = LogSeverity.info
    package var logFormat = LogFormat.json
    package var logOutputs: [LogOutput] = []
    /// Whether log files make way for new ones, and when.
    package var enableLogRotation = false
    package var logRotation = Rotation.never
    /// Where every call is written down; nil for nowhere.
    package var auditLogOutput: LogOutput?
    package var auditRotation = Rotation.never
    package var warningApplyDuration = Duration.zero
    package var warningUnaryRequestDuration = Duration.zero

    // Auth.
    package var authToken = AuthTokenSetting.simple
    package var bcryptCost = 0
    package var authTokenTTLSeconds = 0
    /// Whether Status and MemberList need no user.
    package var allowsAnonymousStatus = false

    /// What k8s-dqlite was told, if this is a start in its place.
    package internal(set) var k8sDqlite = K8sDqliteSettings()

    // Dangerous ones.
    /// Skips every sync of the log: a crash of the machine then loses acknowledged writes.
    package var unsafeNoFsync = false
    package var forceNewCluster = false
    package var featureGates = FeatureGates()
    /// Settings that a first start must not go on with.
    package var unsupportedSettings: [UnsupportedSetting] = []

    /// What the parser of a flag has to say of a value that it took; the load makes warnings of them.
    var parserWarnings: [String] = []

    /// Whether there is a file that somebody may rotate, and want opened anew.
    package var writesFiles: Bool {
        let isFile = logOutputs.contains { if case .file = $0 { true } else { false } }
        if case .file = auditLogOutput { return true }
        return isFile
    }

    /// Whether client listeners ask for, and verify, a certificate of the client.
    ///
    /// As in etcd a trusted CA alone suffices to demand one.
    package var requiresClientCertificate: Bool { clientCertAuth || !trustedCAFile.isEmpty }

    /// Where clients are served, and with what.
    ///
    /// `--listen-client-http-urls` moves HTTP away from the other client URLs; a URL in both lists
    /// serves both.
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

    /// The longest a request may take in the replica: 5 s and two election timeouts, as in etcd.
    package var requestTimeout: Duration { .milliseconds(5000 + 2 * electionTimeoutMilliseconds) }

    /// The least time to live a lease gets, in seconds: one and a half election timeouts, rounded
    /// up.
    package var minimumLeaseTTLSeconds: Int64 {
        Int64((electionTimeoutMilliseconds * 3 / 2 + 999) / 1000)
    }

    /// The greatest message a client may send, in bytes: the request and half a MiB around it.
    package var receiveMessageBytesMax: Int { maxRequestBytes + 524_288 }
}

/// One place where clients are served.
package struct ClientListener: Hashable, Sendable {
    package var url: EndpointURL
    /// The URL without TLS at the place of one with it, where both are served there.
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

    /// The two as one listener, if they are the same place and service, once with TLS and once without; else nil.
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
    /// Empty for one that was added and has not started.
    package let name: String
    package var peerURLs: [EndpointURL]

    package init(name: String, peerURLs: [EndpointURL]) {
        (self.name, self.peerURLs) = (name, peerURLs)
    }
}

/// Whether the first start founds a cluster or joins one.
package enum InitialClusterState: String, Sendable, CaseIterable {
    case new, existing
}

/// `--metrics`.
package enum MetricsLevel: String, Sendable, CaseIterable {
    case basic
    /// Adds the histogram of the time each RPC took.
    case extensive
}

/// `--log-format`.
package enum LogFormat: String, Sendable, CaseIterable {
    case json, console
}

/// `--log-level`, in etcd's words.
package enum LogSeverity: String, Sendable, CaseIterable {
    case debug, info, warn, error, dpanic, panic, fatal
}

/// One place of `--log-outputs`.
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
