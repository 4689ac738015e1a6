// DescriptorLimit.swift: how many files and connections the process may have open.
// Belongs here: raising the limit, and the clients' share of it. Never here: exporting it
// (Metrics/ProcessStatistics.swift), refusing connections (Transport's ConnectionAllowance).
// Source: getrlimit(2). The soft limit is 1,024 on most systems, for the sake of programs that use select(2); each
// client takes a descriptor, and the log needs some when it prepares a segment.

internal import Glibc

enum DescriptorLimit {
    /// Raises the soft limit to the hard limit, ignoring failure.
    static func raise() {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = limit.rlim_max
        setrlimit(resource, &limit)
    }

    /// The limit on client connections across all ports, which leaves enough descriptors for the rest of the process.
    static func connectionsMax(loops: Int) -> Int {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        // Without a known limit each listener still has its own bound.
        guard getrlimit(resource, &limit) == 0 else { return .max }
        return connectionsMax(
            descriptors: Int(clamping: limit.rlim_cur), processors: max(Processors.used, loops))
    }

    /// The limit on client connections for a given descriptor limit.
    ///
    /// At most half of the descriptors are reserved for other uses: up to 64 unauthenticated peer connections, the
    /// members, the store, the log, backups and each processor's event loops.
    static func connectionsMax(descriptors: Int, processors: Int) -> Int {
        descriptors - min(128 + 8 * processors, descriptors / 2)
    }
}
