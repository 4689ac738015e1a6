// LeaseCheck.swift: whether the leases of past keys still exist.
// Belongs here: querying the cluster, and caching. Never here: deciding what to do with a key (UndoPlanner.swift).

internal import Calls
internal import Etcd
internal import Offline

final class LeaseCheck {
    private static let cacheEntriesMax = 100_000

    private let client: ClusterClient
    private var cache: [Int64: Bool] = [:]

    init(_ client: ClusterClient) { self.client = client }

    /// Returns true for lease 0, which means that a key has no lease.
    func exists(_ lease: Int64) throws(CommandError) -> Bool {
        guard lease != 0 else { return true }
        if let exists = cache[lease] { return exists }
        if cache.count >= Self.cacheEntriesMax { cache = [:] }
        let response: ReceivedLeaseResponse = try client.call(
            .leaseTimeToLive, LeaseTimeToLiveRequest.with { $0.id = lease })
        cache[lease] = response.ttl >= 0
        return response.ttl >= 0
    }
}
