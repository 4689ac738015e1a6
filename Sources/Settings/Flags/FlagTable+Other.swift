// FlagTable+Other.swift: etcd flags for features that Martlet lacks: bbolt tuning, v2 emulation and the old proxy.
// Belongs here: their table entries, so that existing manifests keep working or fail with a reason.

internal import Etcd

extension FlagTable {
    private static let notThisEngine = "this setting tunes bbolt, which Martlet does not use"
    private static let noV2 = "v2 keys are kept in a separate store, which --enable-v2 serves"
    private static let noMixedCluster = "Martlet and etcd members cannot be mixed in one cluster"
    private static let noProxy =
        "proxy mode is not implemented; connect clients directly to the members"

    static let other: [Flag] = engine + v2

    private static let engine: [Flag] = [
        ignored("backend-batch-interval", "100ms", notThisEngine, .anyDuration),
        ignored("backend-batch-limit", "10000", notThisEngine, .anyNumber),
        Flag(
            "backend-bbolt-freelist-type", default: "map", group: .other,
            support: .withoutEffect(notThisEngine),
            former: ["experimental-backend-bbolt-freelist-type"], value: .anyText,
            help: "Accepted for compatibility with etcd."),
        ignored("max-snapshots", "5", "the database file is the only snapshot", .anyNumber),
        ignored("max-wals", "5", "the WAL is truncated at each checkpoint", .anyNumber),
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
        Flag(
            name, default: defaultText, group: .other, support: .withoutEffect(reason),
            value: value,
            help: "Accepted for compatibility with etcd.")
    }

    /// A flag for which any non-default value makes a first start fail.
    private static func refused(
        _ name: String, _ defaultText: String, _ reason: String, _ value: FlagValue
    ) -> Flag {
        Flag(
            name, default: defaultText, group: .other, support: .refused(reason), value: value,
            help: "Accepted for compatibility with etcd.")
    }
}

extension FlagValue {
    fileprivate static let proxyMode = custom("word") { text, _ throws(ValueError) in
        guard ["off", "readonly", "on"].contains(text) else {
            throw ValueError(expected: "\"off\", \"readonly\" or \"on\"")
        }
    }
}
