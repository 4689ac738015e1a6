// Executor+Access.swift: authorizes a request against the tip on which it will execute.
// Belongs here: applying a method's access requirement. Never here: the requirements (Auth/AccessTable.swift).
// Source: Rules.md A5-A9. As in etcd, the permissions at execution apply. For a request that changes or reveals keys,
// the auth revision that it got on arrival is checked too.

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
        guard auth.isEnabled, let method = body.kind.method else { return }
        if case .member = principal { return }
        let caller = principal.caller
        switch method.access.requirement {
        case .nothing: return
        case .user: _ = try refusing { () throws(EtcdError) in try auth.checkUser(caller) }
        // `rootOrOwn` also lets callers read their own user or roles, but such reads never reach the executor.
        case .root, .rootOrOwn:
            try refusing { () throws(EtcdError) in try auth.checkRoot(caller) }
        case .alarm: try authorizeAlarm(body, caller)
        case .keys:
            let grant = try refusing { () throws(EtcdError) in
                try body.kind.concernsKeys
                    ? auth.checkUserAndRevision(caller) : auth.checkUser(caller)
            }
            try authorize(body, KeyAccess(grant))
        }
    }

    private func authorizeAlarm(
        _ body: ReplicaRequest.Body, _ caller: Caller?
    ) throws(RequestFailure) {
        try refusing { () throws(EtcdError) in
            guard case .alarm(let request) = body, request.action == .get else {
                return try auth.checkRoot(caller)
            }
            // As in etcd, any named caller may list alarms, even an unknown user: `etcdctl endpoint health` needs it.
            guard let caller, !caller.name.isEmpty else { throw .userNameEmpty }
        }
    }

    private func authorize(
        _ body: ReplicaRequest.Body, _ access: KeyAccess
    ) throws(RequestFailure) {
        guard !access.isRoot else { return }
        switch body {
        case .put(let request):
            try access.check(request) { (lease) throws(RequestFailure) in
                try checkWritableKeys(ofLease: lease, access)
            }
        case .deleteRange(let request):
            try refusing { () throws(EtcdError) in try access.check(request) }
        case .txn(let request):
            try access.check(request) { (lease) throws(RequestFailure) in
                try checkWritableKeys(ofLease: lease, access)
            }
        case .leaseRevoke(let request): try checkWritableKeys(ofLease: request.id, access)
        case .leaseKeepAlive(let request): try checkWritableKeys(ofLease: request.id, access)
        case .leaseTimeToLive(let request):
            if request.keys { try checkReadableKeys(ofLease: request.id, access) }
        // The member that received the request has checked the keys (`LeaseKeyCheck`).
        case .leaseLeases: break
        // No other request has the `keys` requirement.
        default: throw .refused(.permissionDenied)
        }
    }

    private func checkWritableKeys(ofLease id: Int64, _ access: KeyAccess) throws(RequestFailure) {
        guard !authRegistry.covers(id, access.grant) else { return }
        try checkEachKey(ofLease: id) { (bounds) throws(EtcdError) in try access.checkWrite(bounds)
        }
        if leases[id] != nil { authRegistry.note(access.grant, covering: id) }
    }

    private func checkReadableKeys(ofLease id: Int64, _ access: KeyAccess) throws(RequestFailure) {
        try checkEachKey(ofLease: id) { (bounds) throws(EtcdError) in try access.checkRead(bounds) }
    }

    /// Calls `check` for every key that is attached to a lease, and refuses the request at the first error.
    package func checkEachKey(
        ofLease id: Int64, _ check: (KeyBounds) throws(EtcdError) -> Void
    ) throws(RequestFailure) {
        var refusal: EtcdError?
        try storing { () throws(StorageError) in
            try keys.reader.forEachKey(ofLease: id, while: { refusal == nil }) { key, _ in
                sendHeartbeatsIfDue()
                do throws(EtcdError) {
                    try check(KeyBounds(start: Bytes(Array(key)), end: .single))
                } catch {
                    refusal = error
                }
            }
        }
        if let refusal { throw .refused(refusal) }
    }
}
