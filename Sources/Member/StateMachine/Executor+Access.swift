// Executor+Access.swift: authorizes a request against the tip on which it will execute.
// Belongs here: the tip's users and leases. Never here: the checks (Auth/AuthState+Requests.swift).
// Source: Rules.md A5-A9. As in etcd, the permissions at execution apply.

package import Etcd
internal import Storage

extension Executor {
    package var auth: AuthState { authRegistry.state }

    /// Throws if auth is enabled and the principal is not permitted to make the request.
    package func authorize(
        _ body: ReplicaRequest.Body, by principal: Principal
    ) throws(RequestFailure) {
        #if SIMULATION
            let isOld = ServerBug.permissionOfOldRevision.isPlanted
            let auth = isOld ? authRegistry.stateAtBatchStart ?? self.auth : self.auth
        #endif
        try auth.authorize(body, by: principal) { (id, check) throws(RequestFailure) in
            let grant = check.access.grant
            guard !check.writes || !authRegistry.covers(id, grant) else { return }
            try checkEachKey(ofLease: id, check.callAsFunction)
            if check.writes, leases[id] != nil { authRegistry.note(grant, covering: id) }
        }
    }

    /// Calls `check` for every key that is attached to a lease, and refuses the request at the first error.
    package func checkEachKey(
        ofLease id: Int64, _ check: (KeyBounds) throws(EtcdError) -> Void
    ) throws(RequestFailure) {
        let refusal = try storing { () throws(StorageError) in
            try keys.reader.refusal(ofLease: id) { (key) throws(EtcdError) in
                sendHeartbeatsIfDue()
                try check(key)
            }
        }
        if let refusal { throw .refused(refusal) }
    }
}
