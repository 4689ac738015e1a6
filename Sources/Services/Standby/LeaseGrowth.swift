// LeaseGrowth.swift: keeps relayed puts from making a lease so large that its expiry would block the standby.
// Belongs here: how often a lease is measured. Never here: the limit (DeletionGauge.swift).

internal import Etcd
internal import Member
internal import Storage

/// Confined to an event loop.
struct LeaseGrowth {
    /// A lease is measured again after it may have grown by this fraction, which all loops together cannot double.
    private static let keysPerUnmeasuredPut = 64
    private static let leasesMax = 10_000
    private static let refusalMilliseconds: UInt64 = 1000

    private enum Verdict {
        case open(puts: Int)
        case full(until: Tick)
    }

    /// Only for large leases; never iterated.
    private var verdicts: [Int64: Verdict] = [:]

    mutating func admits(
        _ body: ReplicaRequest.Body, by gauge: DeletionGauge, in keys: KeyReader, now: Tick
    ) throws(StorageError) -> Bool {
        var added: [Int64: Int] = [:]
        if case .put(let request) = body { try Self.count([.put(request)], keys, &added) }
        if case .txn(let request) = body { try Self.count([.txn(request)], keys, &added) }
        if verdicts.count > Self.leasesMax { verdicts = [:] }
        for (lease, count) in added.sorted(by: <) {
            switch verdicts[lease] {
            case .full(let until)? where now < until: return false
            case .open(let puts)? where count <= puts: verdicts[lease] = .open(puts: puts - count)
            default:
                guard let size = try gauge.size(ofLease: lease, in: keys) else {
                    verdicts[lease] = .full(
                        until: now.advanced(milliseconds: Self.refusalMilliseconds))
                    return false
                }
                let puts = size / Self.keysPerUnmeasuredPut
                verdicts[lease] = puts > 0 ? .open(puts: puts) : nil
            }
        }
        return true
    }

    /// Counts the keys that each lease would gain.
    private static func count(
        _ operations: [RequestOp], _ keys: KeyReader, _ added: inout [Int64: Int]
    ) throws(StorageError) {
        for operation in operations {
            switch operation {
            case .put(let request) where request.lease != 0:
                let record = try request.key.withUnsafeBytes { (key) throws(StorageError) in
                    try keys.record(of: key)
                }
                if record?.lease != request.lease { added[request.lease, default: 0] += 1 }
            case .txn(let request):
                try count(request.success, keys, &added)
                try count(request.failure, keys, &added)
            default: break
            }
        }
    }
}
