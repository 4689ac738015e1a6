// DescriptorLimit.swift: how many files and connections the process may have open.
// Belongs here: raising the limit, and what of it is for clients. Never here: showing it
// (Metrics/ProcessStatistics.swift), refusing connections (Transport's ConnectionAllowance).
// Source: getrlimit(2). The soft limit is 1,024 on most systems, for the sake of programs that use select(2); each
// client takes a descriptor, and the log needs some when it prepares a segment.

internal import Glibc

enum DescriptorLimit {
    /// Raises the soft limit to the hard one, as far as the system lets it.
    static func raise() {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = limit.rlim_max
        setrlimit(resource, &limit)
    }

    /// Connections on the ports for clients, all together, that leave enough descriptors for everything else.
    static var connectionsMax: Int {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        // Without a known limit each listener still has its own bound.
        guard getrlimit(resource, &limit) == 0 else { return .max }
        return connectionsMax(
            descriptors: Int(clamping: limit.rlim_cur), processors: Processors.used)
    }

    /// The same of a limit that is given.
    ///
    /// Everything else: up to 64 strangers at the port for members, the members, store, log and backups; and what the
    /// event loops of each processor have. Half is enough to begin with where there is little.
    static func connectionsMax(descriptors: Int, processors: Int) -> Int {
        descriptors - min(128 + 8 * processors, descriptors / 2)
    }
}
