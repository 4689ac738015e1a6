// ReplicaRequest+Cost.swift: what a request is expected to cost, judging only by its contents.
// Belongs here: estimates of time and memory. Never here: what requests really took (ConnectionUsage.swift).

internal import Calls
package import Etcd

extension ReplicaRequest {
    /// The usual time for the request's operations, and for replicating its bytes at 64 MB/s.
    var nominalMicroseconds: Int {
        let operations = if case .txn(let txn) = body { txn.executedOperationsMax } else { 1 }
        return 10 * max(1, operations) + byteCount / 64
    }

    /// Whether the request is small and touches only a few single keys, so that it cannot take long.
    var isLight: Bool {
        guard byteCount <= ClientMemory.smallBytesMax else { return false }
        switch body {
        case .put(let put): return !put.ignoreValue
        case .deleteRange(let deletion): return deletion.rangeEnd.isEmpty
        case .txn(let txn): return txn.isLight
        case .leaseGrant: return true
        default: return false
        }
    }
}

extension TxnRequest {
    /// The compares, and the operations of the longer branch, including nested ones.
    fileprivate var executedOperationsMax: Int {
        func count(_ branch: [RequestOp]) -> Int {
            var count = branch.count
            for case .txn(let inner) in branch { count += inner.executedOperationsMax }
            return count
        }
        return compare.count + max(count(success), count(failure))
    }

    /// Whether the transaction has only a few operations on single keys, like the updates of kube-apiserver.
    fileprivate var isLight: Bool {
        guard compare.count + success.count + failure.count <= 8 else { return false }
        func isLight(_ operation: RequestOp) -> Bool {
            switch operation {
            case .put(let put): !put.ignoreValue
            case .range(let range): range.rangeEnd.isEmpty && range.revision == 0
            case .deleteRange(let deletion): deletion.rangeEnd.isEmpty
            case .txn, .none: false
            }
        }
        return compare.allSatisfy(\.rangeEnd.isEmpty) && success.allSatisfy(isLight)
            && failure.allSatisfy(isLight)
    }

    /// The memory that the compares and operations use besides their keys and values.
    package var decodedBytes: Int {
        var bytes =
            compare.count * MemoryLayout<Compare>.stride
            + (success.count + failure.count) * MemoryLayout<RequestOp>.stride
        for case .txn(let inner) in success { bytes += inner.decodedBytes }
        for case .txn(let inner) in failure { bytes += inner.decodedBytes }
        return bytes
    }
}

extension ReplicaRequest.Body {
    var decodedBytes: Int { if case .txn(let txn) = self { txn.decodedBytes } else { 0 } }
}
