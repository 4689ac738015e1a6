// KeyAccess.swift: checks the keys that a request reads and writes against the caller's permissions.
// Belongs here: one function for each kind of request. Never here: who the caller is (AuthState.swift).
// Source: Rules.md T12, A7, A8, W22. Authorization and execution both interpret range_end with `KeyBounds`.

package import Etcd

/// Checks one caller's key permissions.
package struct KeyAccess {
    let grant: AuthState.Grant

    package init(_ grant: AuthState.Grant) {
        self.grant = grant
    }

    var isRoot: Bool { grant.isRoot }

    package func checkRead(_ bounds: KeyBounds) throws(EtcdError) {
        guard grant.isRoot || grant.readable.covers(bounds) else { throw .permissionDenied }
    }

    package func checkWrite(_ bounds: KeyBounds) throws(EtcdError) {
        guard grant.isRoot || grant.writable.covers(bounds) else { throw .permissionDenied }
    }

    package func check(_ request: RangeRequest) throws(EtcdError) {
        try checkRead(request.bounds)
    }

    /// - Parameter checkLeaseKeys: throws unless the caller may write every key attached to the given lease.
    func check(
        _ request: PutRequest, lease checkLeaseKeys: (Int64) throws(RequestFailure) -> Void
    ) throws(RequestFailure) {
        let bounds = KeyBounds(start: request.key, end: .single)
        try refusing { () throws(EtcdError) in
            try checkWrite(bounds)
            // Returning the previous value reveals it, so that needs read permission too.
            if request.prevKV { try checkRead(bounds) }
        }
        // Revoking a lease deletes all its keys, so a caller may attach keys only to leases that it may revoke.
        if request.lease != 0, !grant.isRoot { try checkLeaseKeys(request.lease) }
    }

    package func check(_ request: DeleteRangeRequest) throws(EtcdError) {
        try checkWrite(request.bounds)
        if request.prevKV { try checkRead(request.bounds) }
    }

    /// Checks a read-only transaction, whose operations are all range requests (Rules.md T4).
    package func checkReads(_ txn: TxnRequest) throws(EtcdError) {
        for compare in txn.compare {
            try checkRead(KeyBounds(key: compare.key, rangeEnd: compare.rangeEnd))
        }
        for operation in txn.success + txn.failure {
            guard case .range(let request) = operation else { throw .permissionDenied }
            try check(request)
        }
    }

    /// Checks both branches, including the branch that will not run, and all nested transactions.
    func check(
        _ txn: TxnRequest, lease checkLeaseKeys: (Int64) throws(RequestFailure) -> Void
    ) throws(RequestFailure) {
        for compare in txn.compare {
            try refusing { () throws(EtcdError) in
                try checkRead(KeyBounds(key: compare.key, rangeEnd: compare.rangeEnd))
            }
        }
        for operation in txn.success + txn.failure {
            switch operation {
            case .range(let request):
                try refusing { () throws(EtcdError) in try check(request) }
            case .put(let request): try check(request, lease: checkLeaseKeys)
            case .deleteRange(let request):
                try refusing { () throws(EtcdError) in try check(request) }
            case .txn(let nested):
                #if SIMULATION
                    if ServerBug.nestedTxnUnchecked.isPlanted { continue }
                #endif
                try check(nested, lease: checkLeaseKeys)
            case .none: throw .refused(.keyNotFound)
            }
        }
    }
}
