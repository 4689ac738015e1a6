// EtcdApplier.swift: applies or rejects a request from etcd's WAL exactly as etcd did.
// Belongs here: etcd's apply-time rules where they differ from Martlet's or between etcd releases. Never here:
// executing a request (Executor), request order (EtcdReplay.swift).
// Source: the code that applies requests in etcd 3.4 to 3.6, and its advisories: GHSA-rfx7-8w68-q57q (nested
// transactions are checked since 3.4.42, 3.5.28, 3.6.9) and GHSA-x35m-3gp4-4fh5 (the lease and prev_kv of a put in a
// transaction since 3.4.44, 3.5.30, 3.6.11). A log does not say which release applied it.

internal import Etcd
internal import Member
internal import Storage

/// The result of replaying one request from etcd's WAL.
enum EtcdOutcome: Equatable {
    case applied
    /// Every etcd release also rejects the request; nothing was changed.
    case refused
    /// etcd's result is unknown or cannot be reproduced; the request may already have changed the store.
    case stopped(reason: String)
}

struct EtcdApplier {
    let executor: Executor

    /// Whether all etcd releases authorize a request, all deny it, or they disagree.
    private enum Permission { case granted, denied, releaseDependent }

    /// - Throws: `store` only; rejections are reported in the outcome.
    func apply(
        _ body: ReplicaRequest.Body, by authority: Principal
    ) throws(RequestFailure) -> EtcdOutcome {
        let permission = try permission(body, authority)
        guard permission != .denied else { return .refused }
        if let ambiguity = ambiguity(about: body) { return .stopped(reason: ambiguity) }
        // When out of space, Martlet still accepts a put of Kubernetes' compaction key in a transaction; etcd does not.
        if executor.isOutOfSpace, case .txn(let txn) = body, txn.hasTopLevelPut,
            txn.writesOnlyCompactionKey
        {
            return .refused
        }
        do throws(RequestFailure) {
            _ = try executor.execute(body, by: .member)
        } catch {
            guard case .refused(let refusal) = error else { throw error }
            return outcome(of: refusal, body)
        }
        guard permission == .releaseDependent, !hadNoEffect(body) else { return .applied }
        return .stopped(reason: "etcd releases differ in whether its user is authorized")
    }

    // MARK: permissions

    private func permission(
        _ body: ReplicaRequest.Body, _ authority: Principal
    ) throws(RequestFailure) -> Permission {
        guard executor.auth.isEnabled else { return .granted }
        if case .member = authority { return .granted }
        let newest = try passes { () throws(RequestFailure) in
            try checkAsNewest(body, authority)
        }
        let oldest = try passes { () throws(RequestFailure) in
            // Up to 3.5, etcd skips permission checks while an alarm is active, until it is cleared or etcd restarts.
            if executor.alarms.isEmpty { try checkAsOldest(body, authority) }
        }
        guard newest == oldest else { return .releaseDependent }
        return newest ? .granted : .denied
    }

    private func passes(
        _ check: () throws(RequestFailure) -> Void
    ) throws(RequestFailure) -> Bool {
        do throws(RequestFailure) {
            try check()
            return true
        } catch {
            guard case .refused = error else { throw error }
            return false
        }
    }

    /// Applies the rules of the newest etcd releases, which match Martlet's except for leases and empty ranges.
    private func checkAsNewest(
        _ body: ReplicaRequest.Body, _ authority: Principal
    ) throws(RequestFailure) {
        if case .leaseRevoke(let request) = body {
            let isRoot = try passes { () throws(RequestFailure) in
                try refusing { () throws(EtcdError) in
                    try executor.auth.checkRoot(authority.caller)
                }
            }
            if isRoot { return }
            return try checkKeys(ofLease: request.id, authority)
        }
        try executor.authorize(body, by: authority)
        // etcd's interval tree may deny an empty range even if a permission covers it, so only root is sure to pass.
        guard body.hasEmptyRange else { return }
        try refusing { () throws(EtcdError) in
            let grant = try executor.auth.checkUserAndRevision(authority.caller)
            guard grant.isRoot else { throw .permissionDenied }
        }
    }

    /// Applies the rules of the most permissive etcd releases.
    private func checkAsOldest(
        _ body: ReplicaRequest.Body, _ authority: Principal
    ) throws(RequestFailure) {
        switch body {
        case .leaseRevoke(let request): try checkKeys(ofLease: request.id, authority)
        case .txn(let request):
            try refusing { () throws(EtcdError) in try checkAsOldest(request, authority) }
        default: try executor.authorize(body, by: authority)
        }
    }

    /// Checks the keys of comparisons and top-level operations; nested transactions are not checked.
    private func checkAsOldest(_ txn: TxnRequest, _ authority: Principal) throws(EtcdError) {
        for compare in txn.compare {
            try access(authority).checkRead(KeyBounds(key: compare.key, rangeEnd: compare.rangeEnd))
        }
        for operation in txn.success + txn.failure {
            switch operation {
            case .range(let request): try access(authority).check(request)
            case .put(let request):
                try access(authority).checkWrite(KeyBounds(start: request.key, end: .single))
            case .deleteRange(let request): try access(authority).check(request)
            case .txn, .none: break
            }
        }
    }

    /// Revoking a lease needs write permission on all its keys; any user may revoke a lease without keys.
    private func checkKeys(
        ofLease id: Int64, _ authority: Principal
    ) throws(RequestFailure) {
        try executor.checkEachKey(ofLease: id) { (bounds) throws(EtcdError) in
            try access(authority).checkWrite(bounds)
        }
    }

    /// The user's key permissions; called per key, because etcd does not check the user if there are no keys.
    private func access(_ authority: Principal) throws(EtcdError) -> KeyAccess {
        KeyAccess(try executor.auth.checkUserAndRevision(authority.caller))
    }

    // MARK: ambiguous outcomes

    /// Why the outcome of a permission grant cannot be determined; nil if it can, or for other requests.
    private func ambiguity(about body: ReplicaRequest.Body) -> String? {
        guard case .auth(.grantPermission(let request)) = body, let given = request.permission,
            let role = executor.auth.role(request.role.utf8Bytes)
        else { return nil }
        guard given.canContainKeys else {
            return "older etcd releases grant a permission without a key, and newer ones reject it"
        }
        guard let kind = AuthPermissionRow.Kind(rawValue: Int64(given.kind)) else {
            return "it grants a permission of an unknown type (\(given.kind))"
        }
        // etcd compares a grant only with the first permission that has the same start key. If their range ends differ,
        // it adds a duplicate instead of updating a later permission.
        let sameStart = role.permissions.filter { $0.key == given.key.array }
        let changed = sameStart.first { $0.rangeEnd == given.rangeEnd.array && $0.kind != kind }
        guard changed != nil, sameStart.count > 1 else { return nil }
        return "etcd may duplicate an updated permission if others start at the same key"
    }

    /// Classifies the executor's rejection of a request that passed etcd's permission checks.
    private func outcome(of refusal: EtcdError, _ body: ReplicaRequest.Body) -> EtcdOutcome {
        switch refusal {
        case .requestTooLarge, .tooManyRequests:
            return .stopped(
                reason: "it exceeds Martlet's limits for one request (\(refusal.rawValue))")
        case .noSpace:
            guard case .txn(let txn) = body, !txn.hasTopLevelPut else { return .refused }
            return .stopped(
                reason: "etcd releases differ in whether a nested put is rejected when out of space"
            )
        case .compacted, .futureRevision:
            guard case .txn(let txn) = body, txn.mayWrite else { return .refused }
            return .stopped(
                reason:
                    "it both writes and reads an unavailable revision: up to 3.6, etcd skips such a "
                    + "read if no client is waiting for it, and applies the rest")
        default: return .refused
        }
    }

    /// Whether the request that just succeeded changed nothing.
    private func hadNoEffect(_ body: ReplicaRequest.Body) -> Bool {
        switch body {
        case .deleteRange, .txn: !executor.hasChangedKeys
        default: false
        }
    }
}

extension TxnRequest {
    fileprivate var hasTopLevelPut: Bool {
        (success + failure).contains {
            if case .put = $0 { true } else { false }
        }
    }

    /// Whether the transaction may write after etcd has dropped its top-level range reads.
    fileprivate var mayWrite: Bool {
        (success + failure).contains {
            switch $0 {
            case .put, .deleteRange: true
            case .txn(let nested): !nested.isReadOnly
            case .range, .none: false
            }
        }
    }

    fileprivate var hasEmptyRange: Bool {
        compare.contains { KeyBounds(key: $0.key, rangeEnd: $0.rangeEnd).isEmpty }
            || (success + failure).contains {
                switch $0 {
                case .range(let request): request.bounds.isEmpty
                case .deleteRange(let request): request.bounds.isEmpty
                case .txn(let nested): nested.hasEmptyRange
                case .put, .none: false
                }
            }
    }
}

extension ReplicaRequest.Body {
    /// Whether the request has a range whose end is not greater than its start.
    fileprivate var hasEmptyRange: Bool {
        switch self {
        case .deleteRange(let request): request.bounds.isEmpty
        case .txn(let request): request.hasEmptyRange
        default: false
        }
    }
}

extension KeyBounds {
    fileprivate var isEmpty: Bool {
        if case .before(let end) = self.end { return !(start < end) }
        return false
    }
}
