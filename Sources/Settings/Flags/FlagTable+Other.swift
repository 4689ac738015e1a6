// FlagTable+Other.swift: flags of etcd that mean something Martlet does not have: its storage
// engine, the v2 API, the old proxy. Belongs here: their names, so that manifests keep working or
// fail with a reason.

internal import Etcd

extension FlagTable {
    private static let notThisEngine = "it tunes a storage engine that is not used here"
    private static let noV2 = "keys of API v2 have a tree of their own, served with --enable-v2"
    private static let noMixedCluster = "members of Martlet and of etcd form no common cluster"
    private static let noProxy = "this is no proxy; let clients connect to the members"

    static let other: [Flag] = engine + v2

    private static let engine: [Flag] = [
        ignored("backend-batch-interval", "100ms", notThisEngine, .anyDuration),
        ignored("backend-batch-limit", "10000", notThisEngine, .anyNumber),
        Flag(
            "backend-bbolt-freelist-type", default: "map", .other, .withoutEffect(notThisEngine),
            former: ["experimental-backend-bbolt-freelist-type"], .anyText, "See etcd."),
        ignored("max-snapshots", "5", "the database file is the only snapshot", .anyNumber),
        ignored("max-wals", "5", "the log is cut at each checkpoint", .anyNumber),
    ]

    private static let v2: [Flag] = [
        ignored("experimental-enable-v2v3", "", noV2, .anyText),
        ignored("v2-deprecation", "not-yet", noV2, .anyText),
        ignored("next-cluster-version-compatible", "false", noMixedCluster, .anyBoolean),
        refused("proxy", "off", noProxy, .proxyMode),
        ignored("proxy-dial-timeout", "1000", noProxy, .anyNumber),
        ignored("proxy-failure-wait", "5000", noProxy, .anyNumber),
        ignored("proxy-read-timeout", "0", noProxy, .anyNumber),
        ignored("proxy-refresh-interval", "30000", noProxy, .anyNumber),
        ignored("proxy-write-timeout", "5000", noProxy, .anyNumber),
    ]

    private static func ignored(
        _ name: String, _ defaultText: String, _ reason: String, _ value: FlagValue
    ) -> Flag {
        Flag(name, default: defaultText, .other, .withoutEffect(reason), value, "See etcd.")
    }

    /// A flag of which any value but the default ends a first start.
    private static func refused(
        _ name: String, _ defaultText: String, _ reason: String, _ value: FlagValue
    ) -> Flag {
        Flag(name, default: defaultText, .other, .refused(reason), value, "See etcd.")
    }
}

extension FlagValue {
    fileprivate static let proxyMode = custom("word") { text, _ throws(ValueProblem) in
        guard ["off", "readonly", "on"].contains(text) else {
            throw ValueProblem(expected: "\"off\", \"readonly\" or \"on\"")
        }
    }
}
