// FlagTable+K8sDqlite.swift: the flags of k8s-dqlite, which Martlet can replace.
// Belongs here: their table entries. Never here: mapping them to member settings (Configuration+K8sDqlite.swift).
// Source: k8s-dqlite 1.0.4 to 1.8.1, cmd/root.go.

internal import Etcd

extension FlagTable {
    /// The flag whose presence marks a command line as k8s-dqlite's.
    package static let storageFlag = "storage-dir"

    private static let noProfiles =
        "Go profiling is not available; see Monitoring.md for the metrics"
    private static let noTraces = "tracing is not implemented"
    private static let noPool = "the storage engine has no connection pool"
    private static let builtInAdmission =
        "admission control is always on and is based on queue depth; see Architecture.md"
    private static let builtInSpaceGuard =
        "a member that runs out of disk space always rejects writes and transfers leadership"

    package static let k8sDqlite: [Flag] = k8sDqliteImplemented + ignored

    private static let k8sDqliteImplemented: [Flag] = [
        flag(
            storageFlag, "/var/tmp/k8s-dqlite",
            .custom("path") { text, configuration throws(ValueError) in
                let end = text.lastIndex { $0 != "/" }
                guard let end else { throw ValueError(expected: "a directory") }
                configuration.k8sDqlite.directory = String(text[...end])
            },
            "Storage directory of k8s-dqlite. Its data is migrated into the subdirectory martlet."),
        flag(
            "listen", "tcp://127.0.0.1:12379",
            .custom("address") { text, configuration throws(ValueError) in
                configuration.k8sDqlite.listenURL = try listenURL(text)
            }, "Address to listen on for API servers: tcp://ADDRESS:PORT or unix://PATH."),
        flag(
            "enable-tls", "true", .boolean(\.k8sDqlite.isSecure),
            "Use TLS between nodes, with cluster.crt and cluster.key."),
        flag("debug", "false", .boolean(\.k8sDqlite.isDebug), "Same as --log-level=debug."),
        flag(
            "log-level", "info",
            .custom("word") { text, configuration throws(ValueError) in
                let levels: [String: LogSeverity] = ["trace": .debug, "warning": .warn]
                let word = text.lowercased()
                guard let level = levels[word] ?? LogSeverity(rawValue: word) else {
                    throw ValueError(
                        expected: "trace, debug, info, warning, error, fatal or panic")
                }
                configuration.k8sDqlite.logLevel = level
            }, "Log level: trace, debug, info, warning, error, fatal or panic."),
        flag(
            "metrics", "false", .boolean(\.k8sDqlite.servesMetrics),
            "Serve Prometheus metrics at /metrics."),
        flag(
            "metrics-listen", "127.0.0.1:9042",
            .custom("address") { text, configuration throws(ValueError) in
                configuration.k8sDqlite.metricsURL = try listenURL("tcp://\(text)")
            }, "Address to listen on for /metrics."),
        flag(
            "watch-progress-notify-interval", "5s", .duration(\.k8sDqlite.progressInterval),
            "Interval between progress notifications on an idle watch."),
    ]

    private static let ignored: [Flag] = [
        ignored("profiling", "false", noProfiles, .anyBoolean),
        ignored("profiling-listen", "127.0.0.1:4000", noProfiles, .anyText),
        ignored("profiling-dir", "", noProfiles, .anyText),
        ignored("disk-mode", "false", "data is always stored on disk", .anyBoolean),
        ignored(
            "tls-client-session-cache-size", "0", "connections between nodes are long-lived",
            .anyNumber),
        ignored(
            "min-tls-version", "tls12", "nodes always use TLS 1.3 with each other", .tlsVersion),
        ignored("watch-storage-available-size-interval", "5s", builtInSpaceGuard, .anyDuration),
        ignored(
            "watch-storage-available-size-min-bytes", "10485760", builtInSpaceGuard, .anyNumber),
        ignored("low-available-storage-action", "none", builtInSpaceGuard, .anyText),
        ignored("watch-query-timeout", "20s", "watches do not poll a database", .anyDuration),
        ignored("admission-control-policy", "allow-all", builtInAdmission, .anyText),
        ignored(
            "admission-control-policy-limit-max-concurrent-transactions", "300", builtInAdmission,
            .anyNumber),
        ignored("admission-control-only-for-write-queries", "false", builtInAdmission, .anyBoolean),
        ignored("otel", "false", noTraces, .anyBoolean),
        ignored("otel-listen", "127.0.0.1:4317", noTraces, .anyText),
        ignored("otel-dir", "", noTraces, .anyText),
        ignored("otel-span-name-filter", "", noTraces, .anyText),
        ignored("otel-span-min-duration-filter", "", noTraces, .anyText),
        ignored("datastore-max-idle-connections", "5", noPool, .anyNumber),
        ignored("datastore-max-open-connections", "5", noPool, .anyNumber),
        ignored("datastore-connection-max-lifetime", "1m0s", noPool, .anyDuration),
        ignored("datastore-connection-max-idle-time", "0s", noPool, .anyDuration),
    ]

    private static func flag(
        _ name: String, _ defaultText: String, _ value: FlagValue, _ help: String
    ) -> Flag {
        Flag(name, key: nil, default: defaultText, group: .member, value: value, help: help)
    }

    private static func ignored(
        _ name: String, _ defaultText: String, _ reason: String, _ value: FlagValue
    ) -> Flag {
        Flag(
            name, key: nil, default: defaultText, group: .member, support: .withoutEffect(reason),
            value: value,
            help: "Accepted for compatibility with k8s-dqlite.")
    }

    /// Parses a listen address in Go's syntax; an empty host means all interfaces.
    private static func listenURL(_ text: String) throws(ValueError) -> EndpointURL {
        let (scheme, rest) = text.splitOnce(at: "://")
        guard let rest, !rest.isEmpty, ["tcp", "unix"].contains(scheme.lowercased()) else {
            throw ValueError(expected: "tcp://ADDRESS:PORT or unix://PATH")
        }
        guard scheme.lowercased() == "tcp" else { return try EndpointURL("unix://\(rest)") }
        let url = try EndpointURL("http://\(rest.hasPrefix(":") ? "0.0.0.0" : "")\(rest)")
        guard url.isBindable else {
            throw ValueError(expected: "an IP address or localhost as the host")
        }
        return url
    }
}

extension FlagValue {
    fileprivate static let tlsVersion = custom("version") { text, _ throws(ValueError) in
        guard ["tls10", "tls11", "tls12", "tls13"].contains(text) else {
            throw ValueError(expected: "tls10, tls11, tls12 or tls13")
        }
    }
}
