// EtcdApplier.swift: carries out a request of etcd's log, or refuses it, as etcd did when it applied it.
// Belongs here: etcd's rules at that moment where they are not ours, and where its releases differ. Never here: what
// a request does (Executor), the order of requests (EtcdReplay.swift).
// Source: the code that applies requests in etcd 3.4 to 3.6, and its advisories: GHSA-rfx7-8w68-q57q (nested
// transactions are checked since 3.4.42, 3.5.28, 3.6.9) and GHSA-x35m-3gp4-4fh5 (the lease and prev_kv of a put in a
// transaction since 3.4.44, 3.5.30, 3.6.11). A log does not say which release applied it.

internal import Etcd
internal import Member
internal import Storage

/// What became of a request of etcd's log.
enum EtcdOutcome: Equatable {
    /// It is carried out.
    case applied
    /// Every release of etcd refused it as well, and nothing was changed.
    case refused
    /// The log does not tell what etcd made of it, or it can't be done here. The store may have been changed by it.
    case stopped(reason: String)
}

/// Carries out requests that etcd has applied.
struct EtcdApplier {
    let executor: Executor

    /// What etcd's releases have in common about a request's permission.
    private enum Permission { case granted, denied, releaseDependent }

    /// Carries out one request.
    ///
    /// - Throws: `store` only.
    func apply(
        _ body: ReplicaRequest.Body, by authority: Principal
    ) throws(RequestFailure) -> EtcdOutcome {
        let permission = try permission(body, authority)
        guard permission != .denied else { return .refused }
        if let ambiguity = ambiguity(about: body) { return .stopped(reason: ambiguity) }
        // Only Martlet carries that out without space.
        if executor.isOutOfSpace, case .txn(let txn) = body, txn.hasTopLevelPut,
            txn.onlyClaimsCompaction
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
            // Up to 3.5 nothing is checked from the moment an alarm is raised to its end, or to etcd's next start.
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

    /// Ours are the rules of the newest releases, but for what they ask about leases and empty ranges.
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
        // etcd looks such a range up in a tree of permissions, and does not find it in some that have its keys.
        guard body.hasEmptyRange else { return }
        try refusing { () throws(EtcdError) in
            let grant = try executor.auth.checkUserAndRevision(authority.caller)
            guard grant.isRoot else { throw .permissionDenied }
        }
    }

    /// The rules of the releases that check least.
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

    /// Checks the keys of what is not nested.
    private func checkAsOldest(_ txn: TxnRequest, _ authority: Principal) throws(EtcdError) {
        for compare in txn.compare {
            try access(authority).read(KeyBounds(key: compare.key, rangeEnd: compare.rangeEnd))
        }
        for operation in txn.success + txn.failure {
            switch operation {
            case .range(let request): try access(authority).check(request)
            case .put(let request):
                try access(authority).write(KeyBounds(start: request.key, end: .single))
            case .deleteRange(let request): try access(authority).check(request)
            case .txn, .none: break
            }
        }
    }

    /// Whoever revokes a lease has to write each of its keys; without keys it is anybody's.
    private func checkKeys(
        ofLease id: Int64, _ authority: Principal
    ) throws(RequestFailure) {
        try executor.eachKey(ofLease: id) { (bounds) throws(EtcdError) in
            try access(authority).write(bounds)
        }
    }

    /// What the user may do with keys; asked for with each key, as etcd asks nothing if there is none.
    private func access(_ authority: Principal) throws(EtcdError) -> KeyAccess {
        KeyAccess(try executor.auth.checkUserAndRevision(authority.caller))
    }

    // MARK: what the log does not tell

    /// Why the outcome of a change of permissions can't be known.
    private func ambiguity(about body: ReplicaRequest.Body) -> String? {
        guard case .auth(.grantPermission(let request)) = body, let given = request.permission,
            let role = executor.auth.role(request.role.utf8Bytes)
        else { return nil }
        guard given.namesKeys else {
            return "older etcd releases grant a permission without a key, and newer ones reject it"
        }
        guard let kind = AuthPermissionRow.Kind(rawValue: Int64(given.kind)) else {
            return "it grants a permission of an unknown type (\(given.kind))"
        }
        // Of several permissions that begin alike, etcd changes the first if it is the one; else it adds another.
        let sameStart = role.permissions.filter { $0.key == given.key.array }
        let changed = sameStart.first { $0.rangeEnd == given.rangeEnd.array && $0.kind != kind }
        guard changed != nil, sameStart.count > 1 else { return nil }
        return "etcd may duplicate an updated permission if others start at the same key"
    }

    /// What it means that the executor refuses a request that etcd's permissions allow.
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

    /// Whether the last request, which did not fail, left everything as it was.
    private func hadNoEffect(_ body: ReplicaRequest.Body) -> Bool {
        switch body {
        case .deleteRange, .txn: !executor.hasChangedKeys
        default: false
        }
    }
}

extension TxnRequest {
    /// Whether it has puts that are not nested.
    fileprivate var hasTopLevelPut: Bool {
        (success + failure).contains {
            if case .put = $0 { true } else { false }
        }
    }

    /// Whether something may be changed once the ranges that are not nested are gone.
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
    /// Whether a range in it ends before it begins.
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
