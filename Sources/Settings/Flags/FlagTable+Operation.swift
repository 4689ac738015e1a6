// FlagTable+Operation.swift: the flags for limits, compaction, protocols, logging and integrity checks.
// Belongs here: their table entries.
// Source: etcd --help of 3.4.45 to 3.7.1 (names and defaults).

internal import Etcd
internal import Member

extension FlagTable {
    /// Higher than etcd's 2 GiB, which even small deployments hit unexpectedly; a higher quota costs nothing until
    /// used.
    static let defaultQuotaBytes: Int64 = 8 << 30
    private static let defaultCompactionBatch = 1000
    private static let defaultProgressInterval = Duration.seconds(600)
    private static let minimumProgressInterval = Duration.milliseconds(100)

    private static let checksAreOn = """
        corruption checks are always on: members compare database hashes at every log entry, and page \
        checksums are verified on every read
        """
    private static let gatesHelp = """
        etcd feature gates, as Name=true,Other=false. With peer TLS, SetMemberLocalAddr makes peer connections \
        leave from the first IP address in --initial-advertise-peer-urls. The others have no effect: the checks of \
        InitialCorruptCheck and CompactHashCheck are always on, as are LeaseCheckpoint and LeaseCheckpointPersist.
        """
    private static let leasesAreCheckpointed =
        "lease checkpoints are always on, and always persisted"
    private static let noDowngrade = "cluster downgrade is not implemented"
    private static let noTracing = "distributed tracing is not implemented"

    static let limits: [Flag] = [
        Flag(
            "max-request-bytes", default: "1572864", group: .limits,
            value: .limit(\.maxRequestBytes, in: 0...ReplicaLimits.requestBytesMax),
            help:
                "Maximum size of a client request in bytes, up to \(ReplicaLimits.requestBytesMax)."
        ),
        Flag(
            "max-txn-ops", default: "128", group: .limits,
            value: .limit(\.maxTxnOps, in: 0...1_000_000),
            help: "Maximum number of operations in a transaction."
        ),
        Flag(
            "max-concurrent-streams", default: "4294967295", group: .limits,
            value: .limit(\.maxConcurrentStreams, in: 1...UInt32.max, zeroMeans: UInt32.max),
            help:
                "Maximum concurrent streams per client connection. The default is treated as 16384 to bound memory use."
        ),
        Flag(
            "quota-backend-bytes", default: "0", group: .limits,
            value: .custom("bytes") { text, configuration throws(ValueError) in
                let bytes = try FlagValue.requireInteger(text, in: Int64.min...Int64.max)
                configuration.quotaBackendBytes =
                    bytes < 0 ? nil : (bytes == 0 ? defaultQuotaBytes : bytes)
            },
            help:
                "Database size quota in bytes. 0 means 8 GiB (2 GiB in etcd), and a negative value disables the quota."
        ),
        Flag(
            "auto-compaction-mode", default: "periodic", group: .limits,
            value: .custom("word") { text, _ throws(ValueError) in
                guard ["", "periodic", "revision"].contains(text) else {
                    throw ValueError(expected: "\"periodic\" or \"revision\"")
                }
            },
            help:
                "How to interpret --auto-compaction-retention: \"periodic\" (time) or \"revision\" (revisions)."
        ),
        Flag(
            "auto-compaction-retention", default: "0", group: .limits, value: .anyText,
            help: """
                History that auto-compaction retains: hours or a duration in periodic mode, a number of \
                revisions in revision mode. 0 disables auto-compaction.
                """),
        Flag(
            "compaction-batch-limit", default: "\(defaultCompactionBatch)", group: .limits,
            former: ["experimental-compaction-batch-limit"],
            value: .custom("number") { text, configuration throws(ValueError) in
                let limit = try FlagValue.requireInteger(text, in: Int.min...Int.max)
                configuration.compactionBatchLimit =
                    limit <= 0 ? defaultCompactionBatch : min(limit, 1_000_000)
            },
            help:
                "Maximum number of revisions that one compaction batch deletes. Values above "
                + "10000 are treated as 10000."
        ),
        Flag(
            "compaction-sleep-interval", default: "10ms", group: .limits,
            former: ["experimental-compaction-sleep-interval"],
            value: .duration(\.compactionSleepInterval), help: "Pause between compaction batches."),
        Flag(
            "martlet-cleanup-interval", default: "24h", group: .limits,
            value: .period(\.cleanupInterval),
            help: """
                Interval between cleanups, which remove overwritten values that outlive compaction. Each \
                rewrites the large values that were updated. "etcdctl defrag --cluster" starts one now.
                """),
    ]

    static let service: [Flag] = [
        Flag(
            "watch-progress-notify-interval", default: "10m", group: .service,
            former: ["experimental-watch-progress-notify-interval"],
            value: .custom(FlagValue.durationPlaceholder) {
                text, configuration throws(ValueError) in
                let interval = try FlagValue.requireDuration(text, atLeast: .zero)
                configuration.watchProgressNotifyInterval =
                    interval == .zero
                    ? defaultProgressInterval : max(interval, minimumProgressInterval)
                if interval != .zero, interval < minimumProgressInterval {
                    configuration.parserWarnings.append("using the minimum of 100ms, as etcd does")
                }
            },
            help: "Interval between progress notifications on an idle watch. The minimum is 100ms."),
        Flag(
            "grpc-keepalive-min-time", default: "5s", group: .service,
            value: .duration(\.keepaliveMinTime),
            help: "Minimum interval that a client must leave between keepalive pings."),
        Flag(
            "grpc-keepalive-interval", default: "2h", group: .service,
            value: .duration(\.keepaliveInterval),
            help: "Idle time after which the server pings a client. 0 disables these pings."),
        Flag(
            "grpc-keepalive-timeout", default: "20s", group: .service,
            value: .duration(\.keepaliveTimeout),
            help:
                "How long the server waits for the response to a keepalive ping. 0 disables the timeout."
        ),
        Flag(
            "cors", default: "*", group: .service, value: .words(\.corsOrigins),
            help: "Origins that are allowed for cross-origin (CORS) requests."),
        Flag(
            "host-whitelist", default: "*", group: .service, value: .words(\.hostWhitelist),
            help: "Host headers that are accepted in HTTP requests without TLS."),
        Flag(
            "enable-grpc-gateway", default: "true", group: .service,
            value: .boolean(\.enableGRPCGateway),
            help: "Serve the gRPC gateway (JSON over HTTP) at /v3/."),
        Flag(
            "enable-v2", default: "false", group: .service, value: .boolean(\.enableV2),
            help: "Serve etcd's v2 API at /v2/."),
        Flag(
            "martlet-status-page", default: "true", group: .service,
            value: .boolean(\.servesStatusPage),
            help:
                "Serve a read-only status page at / on the client and metrics ports. If it is off and authentication "
                + "is on, \"martlet status\" needs a user."),
        Flag(
            "metrics", default: "basic", group: .service,
            value: .choice(\.metricsLevel, else: .basic),
            help:
                "Level of detail of metrics: \"basic\", or \"extensive\" to add gRPC latency histograms."
        ),
        Flag(
            "enable-pprof", default: "false", group: .service,
            support: .withoutEffect("Martlet is not a Go program and has no pprof endpoint"),
            value: .anyBoolean,
            help: "Serve Go pprof profiles."),
    ]

    static let logging: [Flag] = [
        Flag(
            "log-level", default: "info", group: .logging,
            value: .custom("word") { text, configuration throws(ValueError) in
                let word = text.isEmpty ? "info" : text.lowercased()
                configuration.logLevel = try FlagValue.requireChoice(word)
            }, help: "Minimum log level: debug, info, warn, error, panic or fatal."),
        Flag(
            "log-format", default: "json", group: .logging, value: .choice(\.logFormat),
            help: "Log format: json or console."),
        Flag(
            "log-outputs", default: "default", group: .logging, former: ["log-output"],
            value: .custom(FlagValue.listPlaceholder) { text, configuration throws(ValueError) in
                configuration.logOutputs = try LogOutput.list(text)
            },
            help:
                "Log destinations: stderr, stdout or file paths. \"default\" and \"systemd/journal\" mean stderr."
        ),
        Flag(
            "warning-apply-duration", default: "100ms", group: .logging,
            former: ["experimental-warning-apply-duration"],
            value: .duration(\.warningApplyDuration),
            help:
                "Log a warning if applying queued requests takes longer than this. 0 disables the warning."
        ),
        Flag(
            "warning-unary-request-duration", default: "300ms", group: .logging,
            former: ["experimental-warning-unary-request-duration"],
            value: .duration(\.warningUnaryRequestDuration),
            help:
                "Log a warning, with the key, if a unary request takes longer than this. 0 disables the warning."
        ),
        Flag(
            "logger", default: "zap", group: .logging,
            support: .withoutEffect("there is only one logger; see --log-format"), value: .anyText,
            help: "Logging library that etcd uses."),
        Flag(
            "debug", default: "false", group: .logging,
            value: .custom("") { text, configuration throws(ValueError) in
                if try FlagValue.requireBoolean(text) { configuration.logLevel = .debug }
            }, help: "Same as --log-level=debug (from etcd 3.4)."),
        Flag(
            "log-package-levels", default: "", group: .logging,
            support: .withoutEffect("there are no per-package levels; use --log-level"),
            value: .anyText,
            help: "Per-package log levels (from etcd 3.4)."),
        Flag(
            "enable-log-rotation", default: "false", group: .logging,
            value: .boolean(\.enableLogRotation),
            help:
                "Rotate log files by size. To use logrotate instead, leave this off and send "
                + "SIGHUP to reopen the files."
        ),
        Flag(
            "log-rotation-config-json",
            default:
                #"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#,
            group: .logging,
            value: .custom("json") { text, configuration throws(ValueError) in
                // As in etcd, the value is parsed only if --enable-log-rotation, which is applied first, is on.
                guard configuration.enableLogRotation else { return }
                let (rotation, ineffective) = try Rotation.reading(json: text)
                configuration.logRotation = rotation
                configuration.parserWarnings += ineffective
            },
            help: """
                Settings for --enable-log-rotation: maxsize in MiB, maxage in days (0 means no limit) and \
                maxbackups (0 means 100).
                """
        ),
        Flag(
            "martlet-audit-log", default: "", group: .logging,
            value: .custom("place") { text, configuration throws(ValueError) in
                configuration.auditLogOutput =
                    switch text {
                    case "": nil
                    case "stderr": .standardError
                    case "stdout": .standardOutput
                    default: .file(path: text)
                    }
            },
            help: """
                Audit log destination: stderr, stdout or a file path. Each request is logged as a line of JSON \
                with its user, source address, keys and cost.
                """),
        Flag(
            "martlet-audit-log-max-bytes", default: "104857600", group: .logging,
            value: .size { $0.auditRotation.bytesMax = $1 == 0 ? nil : Int($1) },
            help: "Size in bytes at which the audit log file is rotated. 0 disables rotation."),
        Flag(
            "martlet-audit-log-backups", default: "5", group: .logging,
            value: .integer(\.auditRotation.backups, in: 0...1000),
            help:
                "Number of rotated audit log files to retain, named PATH.1 (the newest), PATH.2 and so on."
        ),
    ]

    static let integrity: [Flag] = [
        Flag(
            "feature-gates", default: "", group: .integrity,
            value: .custom(FlagValue.listPlaceholder) { text, configuration throws(ValueError) in
                let gates = try FeatureGate.values(in: text)
                configuration.setsMemberLocalAddress =
                    gates[FeatureGate.setMemberLocalAddr.rawValue] ?? gates["AllAlpha"] ?? false
            }, help: gatesHelp),
        gate("experimental-initial-corrupt-check", .initialCorruptCheck, checksAreOn),
        gate("experimental-compact-hash-check-enabled", .compactHashCheck, checksAreOn),
        gate("experimental-enable-lease-checkpoint", .leaseCheckpoint, leasesAreCheckpointed),
        gate(
            "experimental-enable-lease-checkpoint-persist", .leaseCheckpointPersist,
            leasesAreCheckpointed),
        gate(
            "experimental-stop-grpc-service-on-defrag", .stopGRPCServiceOnDefrag,
            "not needed, because defragmentation is online and never blocks a member"),
        gate(
            "experimental-txn-mode-write-with-shared-buffer", .txnModeWriteWithSharedBuffer,
            "not needed, because it tunes etcd's storage engine",
            default: "true"),
        ignored("compact-hash-check-time", "1m", checksAreOn, .anyDuration),
        ignored("corrupt-check-time", "0s", checksAreOn, .anyDuration),
        ignored(
            "memory-mlock", "false", "the database is not memory-mapped", .anyBoolean),
        ignored(
            "bootstrap-defrag-threshold-megabytes", "0", "free space is always reclaimed online",
            .anyNumber),
        ignored("downgrade-check-time", "5s", noDowngrade, .anyDuration),
        ignored("enable-distributed-tracing", "false", noTracing, .anyBoolean),
        ignored("distributed-tracing-address", "localhost:4317", noTracing, .anyText),
        ignored("distributed-tracing-instance-id", "", noTracing, .anyText),
        ignored("distributed-tracing-sampling-rate", "0", noTracing, .anyNumber),
        ignored("distributed-tracing-service-name", "etcd", noTracing, .anyText),
    ]

    /// A flag that became a feature gate in etcd 3.6.
    private static func gate(
        _ name: String, _ gate: FeatureGate, _ reason: String,
        default defaultText: String = "false"
    ) -> Flag {
        Flag(
            name, default: defaultText, group: .integrity, support: .withoutEffect(reason),
            value: .anyBoolean,
            help: "Deprecated form of the feature gate \(gate.rawValue).")
    }

    /// A flag without effect that also has a deprecated name with the prefix "experimental-".
    private static func ignored(
        _ name: String, _ defaultText: String, _ reason: String, _ value: FlagValue
    ) -> Flag {
        Flag(
            name, default: defaultText, group: .integrity, support: .withoutEffect(reason),
            former: ["experimental-\(name)"], value: value,
            help: "Accepted for compatibility with etcd.")
    }
}

extension LogOutput {
    fileprivate static func list(_ text: String) throws(ValueError) -> [LogOutput] {
        var outputs: [LogOutput] = []
        for word in text.split(separator: ",") {
            let output: LogOutput =
                switch word {
                // Under systemd, stderr goes to the journal.
                case "default", "stderr", "systemd/journal": .standardError
                case "stdout": .standardOutput
                default: .file(path: String(word))
                }
            if !outputs.contains(output) { outputs.append(output) }
        }
        guard !outputs.isEmpty else {
            throw ValueError(expected: "stderr, stdout or file paths")
        }
        return outputs
    }
}
