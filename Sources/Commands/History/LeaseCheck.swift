// LeaseCheck.swift: whether the leases of past keys still exist.
// Belongs here: querying the cluster, and caching. Never here: deciding what to do with a key (UndoPlanner.swift).

internal import Calls
internal import Etcd
internal import Offline

final class LeaseCheck {
    private static let cacheEntriesMax = 100_000

    /// The TTL field of a LeaseTimeToLiveResponse.
    private struct DecodedTimeToLiveResponse: FieldMessage {
        var seconds: Int64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(3, &seconds)
        }
    }

    private let client: ClusterClient
    private var cache: [Int64: Bool] = [:]

    init(_ client: ClusterClient) { self.client = client }

    /// Returns true for lease 0, which means that a key has no lease.
    func exists(_ lease: Int64) throws(CommandError) -> Bool {
        guard lease != 0 else { return true }
        if let exists = cache[lease] { return exists }
        if cache.count >= Self.cacheEntriesMax { cache = [:] }
        let remaining: DecodedTimeToLiveResponse = try client.call(
            .leaseTimeToLive, LeaseTimeToLiveRequest.with { $0.id = lease })
        cache[lease] = remaining.seconds >= 0
        return remaining.seconds >= 0
    }
}
