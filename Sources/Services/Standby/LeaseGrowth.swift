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

    /// How many more puts each large lease gets before it is measured; never iterated.
    private var allowances: [Int64: Int] = [:]

    mutating func admits(_ body: ReplicaRequest.Body, by gauge: DeletionGauge, in keys: KeyReader)
        throws(StorageError) -> Bool
    {
        var puts: [Int64: Int] = [:]
        if case .put(let request) = body { Self.count([.put(request)], &puts) }
        if case .txn(let request) = body { Self.count([.txn(request)], &puts) }
        if allowances.count > Self.leasesMax { allowances = [:] }
        for (lease, count) in puts.sorted(by: <) {
            var allowance = allowances[lease, default: 0] - count
            if allowance < 0 {
                guard let size = try gauge.size(ofLease: lease, in: keys) else { return false }
                allowance = size / Self.keysPerUnmeasuredPut
            }
            allowances[lease] = allowance > 0 ? allowance : nil
        }
        return true
    }

    private static func count(_ operations: [RequestOp], _ puts: inout [Int64: Int]) {
        for operation in operations {
            if case .put(let request) = operation, request.lease != 0 {
                puts[request.lease, default: 0] += 1
            }
            guard case .txn(let request) = operation else { continue }
            count(request.success, &puts)
            count(request.failure, &puts)
        }
    }
}
