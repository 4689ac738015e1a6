// LeaseCheck.swift: whether the leases of past keys still exist.
// Belongs here: asking, and caching the responses. Never here: what becomes of a key (UndoPlanner.swift).

internal import Calls
internal import Etcd
internal import Offline

/// Tells which leases the cluster still has.
final class LeaseCheck {
    private static let cacheEntriesMax = 100_000

    /// What is needed of a LeaseTimeToLiveResponse.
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

    /// True also for 0, which is no lease.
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
