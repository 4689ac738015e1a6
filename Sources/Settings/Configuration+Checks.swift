// Configuration+Checks.swift: cross-checks between settings, and settings derived from others.
// Belongs here: rules over two or more settings. Never here: rules for a single value (Flag.swift, FlagTable*.swift).
// Source: etcd 3.5.16's startup checks, observed; the messages are Martlet's own.

internal import Etcd
internal import Member

extension Configuration {
    /// Fills in derived settings, then checks all settings together.
    mutating func complete(
        with given: inout GivenSettings, opensPorts: Bool
    ) throws(ConfigurationError) {
        guard !name.isEmpty else { throw .conflict(text: "--name must not be empty") }
        isDataDirectoryGiven = !dataDirectory.isEmpty
        if dataDirectory.isEmpty { dataDirectory = "\(name).martlet" }
        try discovery.check(alongside: initialCluster, martletMembers)
        // Automatic membership detects at each start whether a cluster exists, so --initial-cluster-state is ignored.
        if !martletMembers.isEmpty { initialClusterState = .new }
        if discovery.registry.isOn { initialClusterToken = discovery.registry.clusterToken }
        if !discovery.suffix.isEmpty, discovery.domain.isEmpty {
            given.warnings.append("--discovery-srv-name has no effect without --discovery-srv")
        }
        if initialCluster.isEmpty {
            initialCluster = [InitialMember(name: name, peerURLs: initialAdvertisePeerURLs)]
        }
        listensToPeersByDefault = (given.setting("listen-peer-urls")?.text ?? "").isEmpty
        advertisesDefaultPeerURL =
            initialAdvertisePeerURLs.map(\.description)
            == [GivenSettings().text("initial-advertise-peer-urls")]
        autoCompaction = try Self.autoCompaction(&given)
        try checkSizes()
        try checkURLs(&given)
        try checkTLS(&given)
        let hasOthers = initialCluster.count > 1 || discovery.isOn || !martletMembers.isEmpty
        try peerTLS.check(
            listening: listenPeerURLs, advertised: opensPorts ? initialAdvertisePeerURLs : [],
            hasOthers: hasOthers)
        given.warnings += peerTLS.warnings(listening: listenPeerURLs, hasOthers: hasOthers)
        try completeManagedCA(given)
        peerTLS.dropIneffective()
        fastFailover =
            (given.setting("election-timeout")?.text ?? "").isEmpty
            || failoverTimeoutMilliseconds > 0
        try checkTimes()
        try checkFailoverTimeout()
        try checkMemoryLimit()
        try checkBackups(given)
        try checkStandby(given)
        warnAboutLimits(in: &given)
    }

    private static func autoCompaction(
        _ given: inout GivenSettings
    ) throws(ConfigurationError) -> AutoCompaction {
        let text = given.text("auto-compaction-retention")
        guard !text.isEmpty else { return .off }
        let label =
            given.setting("auto-compaction-retention")?.label ?? "--auto-compaction-retention"
        let shown = FlagTable.flag(named: "auto-compaction-retention")?.shown(text) ?? text
        if given.text("auto-compaction-mode") == "revision" {
            if GoInteger.parse(text, as: Int64.self) == nil, GoDuration.parse(text) != nil {
                // etcd reads the duration's nanoseconds as a revision count, which no store ever reaches.
                given.warnings.append(
                    "\(label): \(text) is a duration, but --auto-compaction-mode is revision: nothing is compacted"
                )
                return .off
            }
            guard let count = GoInteger.parse(text, as: Int64.self), count >= 0 else {
                throw .badValue(
                    setting: label, value: shown,
                    expected: "a number of revisions, because --auto-compaction-mode is revision")
            }
            return count == 0 ? .off : .revisions(count)
        }
        if let hours = GoInteger.parse(text, as: Int64.self), hours >= 0 {
            return hours == 0 ? .off : .periodic(.seconds(min(hours, Int64(Int32.max)) * 3600))
        }
        guard let duration = GoDuration.parse(text) else {
            throw .badValue(
                setting: label, value: shown, expected: "a number of hours or a duration such as 5m"
            )
        }
        return duration == .zero ? .off : .periodic(duration)
    }

    /// Checks member names, URLs and the member count against `ClusterLimits`.
    package func checkSizes() throws(ConfigurationError) {
        for name in [name] + initialCluster.map(\.name) {
            guard name.utf8.count <= ClusterLimits.nameBytesMax else {
                throw .conflict(
                    text: "a member name must not exceed \(ClusterLimits.nameBytesMax) bytes")
            }
        }
        guard initialCluster.count <= ClusterLimits.membersMax else {
            throw .conflict(
                text:
                    "--initial-cluster must not list more than \(ClusterLimits.membersMax) members")
        }
        for urls in [advertiseClientURLs, initialAdvertisePeerURLs] + initialCluster.map(\.peerURLs)
        {
            guard ClusterLimits.allow(urls: urls.map(\.description)) else {
                throw .conflict(
                    text: """
                        a member can have at most \(ClusterLimits.urlsPerMemberMax) URLs of each kind \
                        (client or peer), each of at most \(ClusterLimits.urlBytesMax) bytes
                        """)
            }
        }
    }

    private func checkURLs(_ given: inout GivenSettings) throws(ConfigurationError) {
        if given.setting("listen-client-urls") != nil, given.setting("advertise-client-urls") == nil
        {
            // etcd enforces this for flags and environment variables, but not for a configuration file.
            guard given.isFromFile else {
                throw .conflict(
                    text: "--advertise-client-urls is required when --listen-client-urls is given")
            }
            given.warnings.append(
                "advertise-client-urls is not set: advertising http://localhost:2379 to other hosts"
            )
        }
        let peerURLs = initialCluster.flatMap(\.peerURLs)
        let listening = listenClientURLs + listenClientHTTPURLs + listenMetricsURLs + listenPeerURLs
        for url in listening + initialAdvertisePeerURLs + peerURLs
        where url.scheme.isUnix && url.host.utf8.count > Self.socketPathBytesMax {
            throw .conflict(
                text: "\(url): a Unix socket path must not exceed \(Self.socketPathBytesMax) bytes")
        }
        for url in listenMetricsURLs where url.port != 0 {
            let clash = (listenClientURLs + listenClientHTTPURLs).first {
                $0.host == url.host && $0.port == url.port
            }
            if let clash {
                throw .conflict(text: "--listen-metrics-urls: \(url) conflicts with \(clash)")
            }
        }
    }

    /// The size of `sun_path` on Linux, without the terminating NUL.
    private static let socketPathBytesMax = 107

    /// Checks the client TLS settings; as in etcd, they have no effect if no listener uses TLS.
    private mutating func checkTLS(_ given: inout GivenSettings) throws(ConfigurationError) {
        let urls = listenClientURLs + listenClientHTTPURLs + listenMetricsURLs
        let secure = urls.first(where: \.scheme.isSecure)
        if let secure {
            try checkCertificates(for: secure)
            try checkCiphers()
        }
        if clientCertAuth, trustedCAFile.isEmpty {
            // The flag stays on only with --cert-file and a TLS listener. With --auto-tls, etcd requests no client
            // certificates; turning the flag off keeps the name in an unverified one from authenticating a user.
            clientCertAuth = !certFile.isEmpty && secure != nil
            given.warnings.append(
                clientCertAuth
                    ? """
                    --client-cert-auth without --trusted-ca-file: client certificates from any CA in \
                    the system trust store are accepted
                    """
                    : "--client-cert-auth has no effect without --trusted-ca-file: clients need no "
                        + "certificate")
        }
        if autoTLS, !certFile.isEmpty {
            given.warnings.append("--auto-tls has no effect: --cert-file is set")
        }
        if !obsoleteCipherSuites.isEmpty {
            given.warnings.append(
                "--cipher-suites: ignoring obsolete cipher suites: "
                    + obsoleteCipherSuites.joined(separator: ", "))
        }
        for url in listenClientURLs + listenClientHTTPURLs where !url.scheme.isSecure {
            if let reason = ignoredTLSSetting(at: url) {
                given.warnings.append("\(url) is not TLS: \(reason)")
            }
        }
        if let minimum = tlsMinVersion, let maximum = tlsMaxVersion, minimum > maximum {
            throw .conflict(text: "--tls-min-version must not be above --tls-max-version")
        }
        if tlsMinVersion == .tls13, !cipherSuites.isEmpty || !obsoleteCipherSuites.isEmpty {
            throw .conflict(
                text: "--cipher-suites applies only to TLS1.2, which --tls-min-version excludes")
        }
    }

    /// A warning about a TLS setting that a plaintext listener ignores; nil if none is set.
    private func ignoredTLSSetting(at url: EndpointURL) -> String? {
        if requiresClientCertificate { return "client certificates are not required there" }
        let given = [
            ("--auto-tls", autoTLS), ("--cert-file", !certFile.isEmpty),
            ("--key-file", !keyFile.isEmpty), ("--client-crl-file", !clientCRLFile.isEmpty),
            ("--client-cert-allowed-hostname", !clientAllowedHostnames.isEmpty),
        ]
        return given.first(where: \.1).map { "\($0.0) has no effect there" }
    }

    private func checkCertificates(for url: EndpointURL) throws(ConfigurationError) {
        guard certFile.isEmpty == keyFile.isEmpty else {
            throw .conflict(text: "--cert-file and --key-file must be set together")
        }
        guard !certFile.isEmpty || autoTLS else {
            throw .conflict(text: "\(url) needs --cert-file and --key-file, or --auto-tls")
        }
        guard trustedCAFile.isEmpty else { return }
        let requestsNoCertificate = !clientCertAuth || certFile.isEmpty
        for (flag, isGiven) in [
            ("--client-crl-file", !clientCRLFile.isEmpty),
            (
                "--client-cert-allowed-hostname",
                !clientAllowedHostnames.isEmpty && requestsNoCertificate
            ),
        ] where isGiven {
            // A certificate's contents mean nothing without a trusted issuer; etcd would admit every client.
            throw .conflict(
                text: "\(flag) needs --trusted-ca-file with the CA that issues client certificates")
        }
    }

    private func checkCiphers() throws(ConfigurationError) {
        guard !cipherSuites.isEmpty || obsoleteCipherSuites.isEmpty else {
            throw .conflict(
                text:
                    """
                    --cipher-suites lists only obsolete cipher suites: add a current one, such as \
                    TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, or omit the flag
                    """)
        }
    }

    /// The same limit as in etcd.
    private static let electionTimeoutMillisecondsMax = 50_000

    private func checkTimes() throws(ConfigurationError) {
        guard electionTimeoutMilliseconds >= 5 * heartbeatIntervalMilliseconds else {
            throw .conflict(
                text:
                    "--election-timeout[\(electionTimeoutMilliseconds)ms] should be at least as 5 "
                    + "times as --heartbeat-interval[\(heartbeatIntervalMilliseconds)ms]")
        }
        guard electionTimeoutMilliseconds <= Self.electionTimeoutMillisecondsMax else {
            throw .conflict(
                text:
                    "--election-timeout[\(electionTimeoutMilliseconds)ms] is too long, and should "
                    + "be set less than \(Self.electionTimeoutMillisecondsMax)ms")
        }
    }

    /// The failover timeout must tolerate one late heartbeat, and is pointless above the election timeout.
    private func checkFailoverTimeout() throws(ConfigurationError) {
        guard isFailoverAdaptive || fastFailover && preVote else {
            throw .conflict(
                text: "--martlet-failover-adaptive=false needs fast failover: "
                    + (preVote ? "set --martlet-failover-timeout" : "remove --pre-vote=false"))
        }
        guard failoverTimeoutMilliseconds > 0 else { return }
        guard preVote else {
            throw .conflict(
                text: "--martlet-failover-timeout needs pre-votes: remove --pre-vote=false")
        }
        let minimum = (5 * heartbeatIntervalMilliseconds + 1) / 2
        guard !(minimum...electionTimeoutMilliseconds).contains(failoverTimeoutMilliseconds) else {
            return
        }
        throw .conflict(
            text:
                "--martlet-failover-timeout=\(failoverTimeoutMilliseconds) must be from \(minimum) ms (2.5 times "
                + "--heartbeat-interval) to \(electionTimeoutMilliseconds) ms (--election-timeout)")
    }

    /// Rejects a very low limit, which was most likely meant as megabytes.
    private func checkMemoryLimit() throws(ConfigurationError) {
        guard memoryLimitBytes > 0, memoryLimitBytes < MemoryBudget.limitBytesMin else { return }
        throw .conflict(
            text:
                "--martlet-memory-limit=\(memoryLimitBytes) is too low: it is in bytes, and the minimum is "
                + "\(MemoryBudget.limitBytesMin) (64 MiB)")
    }

    /// Rejects backup flags that would have no effect, so that operators do not wrongly believe they have backups.
    private func checkBackups(_ given: GivenSettings) throws(ConfigurationError) {
        func refuse(_ names: [String], without requirement: String) throws(ConfigurationError) {
            for name in names {
                guard let setting = given.setting("martlet-backup-\(name)"), !setting.text.isEmpty
                else { continue }
                throw .conflict(text: "\(setting.label) needs \(requirement)")
            }
        }
        if backup.directory.isEmpty {
            let requirement = "--martlet-backup-dir: without it no backups are made"
            try refuse(["interval", "keep"], without: requirement)
            if backup.isContinuous, backup.bucket == nil {
                try refuse(["continuous"], without: "--martlet-backup-dir or --martlet-backup-s3")
            }
            if !backup.isContinuous {
                try refuse(["from", "bytes-per-second", "s3"], without: requirement)
            }
        }
        if !backup.isContinuous {
            try refuse(["rpo", "retention"], without: "--martlet-backup-continuous")
        }
        if !backup.keyFile.isEmpty, !caDirectory.isEmpty {
            throw .conflict(
                text:
                    "--martlet-backup-key-file is for clusters without a managed CA: run \"martlet backup encrypt\""
            )
        }
        if backup.bucket == nil { try refuse(["s3-encryption"], without: "--martlet-backup-s3") }
        if ![.kms, .dualLayerKMS].contains(backup.encryption) {
            try refuse(["s3-kms-key"], without: "--martlet-backup-s3-encryption=aws:kms")
        }
        guard backup.kmsKey.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw .conflict(text: "--martlet-backup-s3-kms-key is not the ID or ARN of a key")
        }
    }

    private func warnAboutLimits(in given: inout GivenSettings) {
        // A value above the maximum has already caused a warning when it was clamped.
        if maxRequestBytes > 10 << 20, maxRequestBytes < ReplicaLimits.requestBytesMax {
            given.warnings.append(
                "--max-request-bytes is above 10 MiB: large requests delay all other requests")
        }
        if unsafeNoFsync {
            given.warnings.append(
                "--unsafe-no-fsync: a host crash will lose acknowledged writes")
        }
    }
}
