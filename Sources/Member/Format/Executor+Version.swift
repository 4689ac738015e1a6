// Executor+Version.swift: the recorded cluster version, for which everything waits that needs every member's support.
// Belongs here: when it rises and falls. Never here: what depends on it.
// It is brought up to date by the requests that depend on it, so a cluster that uses none writes no entry for it.

internal import Etcd
internal import Raft
internal import Storage

extension ClusterVersion {
    /// The version that follows this recorded one.
    ///
    /// - Parameter announced: each member's version; nil for one that is not heard, which keeps it from rising.
    func following(_ announced: [ClusterVersion?]) -> ClusterVersion {
        announced.map { $0 ?? self }.min() ?? self
    }
}

extension Executor {
    /// The lowest version among the members.
    ///
    /// - Parameter records: whether to store it, so that it also holds while a member is down.
    func clusterVersion(records: Bool) throws(RequestFailure) -> ClusterVersion {
        let stored = try storing { () throws(StorageError) in try meta.value(.clusterVersion) }
        let recorded = ClusterVersion(rawValue: UInt64(clamping: stored ?? 0))
        let version = recorded.following(
            members.map { $0.member == identity.member ? .current : announcedVersion($0.member) })
        guard records, version != recorded, !isCorrupt else { return version }
        try storing { () throws(StorageError) in
            try meta.set(.clusterVersion, to: Int64(version.rawValue))
        }
        return version
    }
}
