// EmptyStoreGuard.swift: keeps martlet.service from serving an empty store to the clients of this host's etcd.
// Belongs here: the evidence of an etcd, and the refusal. Never here: the data directory itself (StartDecision.swift).
// martlet.postinst leaves the unit disabled on the same evidence.

internal import Glibc
internal import Host
internal import Settings

enum EmptyStoreGuard {
    /// EX_CONFIG, after which martlet.service is not restarted.
    static let exitStatus: Int32 = 78

    private static let overrideVariable = "MARTLET_BESIDE_ETCD"
    private static let units = ["/etc", "/usr/lib", "/lib"].map {
        "\($0)/systemd/system/etcd.service"
    }
    /// Only its existence counts, because the user martlet cannot list it.
    private static let data = "/var/lib/etcd"

    /// Why the member must not start; nil if it may, or is not run by the package's martlet.service.
    static func refusal(_ configuration: Configuration, environment: [String: String]) -> String? {
        let files = environment["MARTLET_ENVIRONMENT_FILES"]?.split(separator: ":") ?? []
        guard files.contains("/etc/default/martlet"), environment[overrideVariable] != "true",
            let evidence = (units + [data]).first(where: { access($0, F_OK) == 0 }),
            StartCheck(configuration).bootstrapsEmptyStore
        else { return nil }
        let advice =
            evidence == data
            ? "If that has etcd's data, install martlet-etcd to serve it."
            : "If this host's member is etcd.service, run \"systemctl start etcd\"."
        return
            "martlet.service refuses to start an empty store in \(configuration.dataDirectory), because this host has "
            + "\(evidence). \(advice) For a separate, empty store, set \(overrideVariable)=true in /etc/default/martlet"
    }
}
