// AuthState+Requests.swift: authorizes a request that the leader executes, or that a standby forwards.
// Belongs here: applying a method's access requirement. Never here: the requirements (AccessTable.swift).
// Source: Rules.md A5-A9. For a request that changes or reveals keys, the auth revision that it got on arrival is
// checked too.

package import Etcd
package import Storage

/// The permission that a caller needs for every key of a lease.
package struct LeaseAccess {
    let access: KeyAccess
    let writes: Bool

    package func callAsFunction(_ key: KeyBounds) throws(EtcdError) {
        try writes ? access.checkWrite(key) : access.checkRead(key)
    }
}

extension AuthState {
    /// Throws if auth is enabled and the principal is not permitted to make the request.
    ///
    /// - Parameter checkLease: throws unless the caller has the access to all keys of the lease.
    package func authorize(
        _ body: ReplicaRequest.Body, by principal: Principal,
        checkLease: (Int64, LeaseAccess) throws(RequestFailure) -> Void
    ) throws(RequestFailure) {
        guard isEnabled, let method = body.kind.method else { return }
        if case .member = principal { return }
        let caller = principal.caller
        switch method.access.requirement {
        case .nothing: return
        case .user: _ = try refusing { () throws(EtcdError) in try checkUser(caller) }
        // `rootOrOwn` also lets callers read their own user or roles, but such reads never reach the executor.
        case .root, .rootOrOwn: try refusing { () throws(EtcdError) in try checkRoot(caller) }
        case .alarm: try authorizeAlarm(body, caller)
        case .keys:
            let grant = try refusing { () throws(EtcdError) in
                try body.kind.concernsKeys ? checkUserAndRevision(caller) : checkUser(caller)
            }
            if !grant.isRoot { try KeyAccess(grant).check(body, checkLease) }
        }
    }

    private func authorizeAlarm(
        _ body: ReplicaRequest.Body, _ caller: Caller?
    ) throws(RequestFailure) {
        try refusing { () throws(EtcdError) in
            guard case .alarm(let request) = body, request.action == .get else {
                return try checkRoot(caller)
            }
            // As in etcd, any named caller may list alarms, even an unknown user: `etcdctl endpoint health` needs it.
            guard let caller, !caller.name.isEmpty else { throw .userNameEmpty }
        }
    }
}

extension KeyAccess {
    fileprivate func check(
        _ body: ReplicaRequest.Body,
        _ checkLease: (Int64, LeaseAccess) throws(RequestFailure) -> Void
    ) throws(RequestFailure) {
        let writing = LeaseAccess(access: self, writes: true)
        switch body {
        case .put(let request):
            try check(request) { (lease) throws(RequestFailure) in try checkLease(lease, writing) }
        case .deleteRange(let request):
            try refusing { () throws(EtcdError) in try check(request) }
        case .txn(let request):
            try check(request) { (lease) throws(RequestFailure) in try checkLease(lease, writing) }
        case .leaseRevoke(let request): try checkLease(request.id, writing)
        case .leaseKeepAlive(let request): try checkLease(request.id, writing)
        case .leaseTimeToLive(let request):
            if request.keys { try checkLease(request.id, LeaseAccess(access: self, writes: false)) }
        // The member that received the request has checked the keys (`LeaseKeyCheck`).
        case .leaseLeases: break
        // No other request has the `keys` requirement.
        default: throw .refused(.permissionDenied)
        }
    }
}

extension KeyReader {
    /// Calls `check` for every key that is attached to a lease, and returns its first error.
    package func refusal(ofLease id: Int64, by check: (KeyBounds) throws(EtcdError) -> Void)
        throws(StorageError) -> EtcdError?
    {
        var refusal: EtcdError?
        try forEachKey(ofLease: id, while: { refusal == nil }) { key, _ in
            do throws(EtcdError) {
                try check(KeyBounds(start: Bytes(Array(key)), end: .single))
            } catch {
                refusal = error
            }
        }
        return refusal
    }
}
