// Executor+Quota.swift: refuses writes that would exceed a quota rule, and changes the rules.
// Belongs here: finding the puts of a request. Never here: the limits (QuotaRule+Limits.swift), counting
// (QuotaLedger.swift), the quota of the whole store (Executor+Space.swift).

package import Etcd
internal import Storage

/// A write that a rule has refused.
package struct QuotaRefusal: Equatable, Sendable {
    package let rule: QuotaRule
    package let account: QuotaAccount
    package let resource: QuotaResource
    /// The bytes or keys that the write would have added.
    package let requested: Int64
}

extension Executor {
    /// Changes the rules as requested, and responds with all of them.
    func quota(_ request: QuotaRequest) throws(RequestFailure) -> [UInt8] {
        #if SIMULATION
            if settings.predatesQuotaRules { throw .refused(.leaseNotFound) }
        #endif
        var response = QuotaResponse.with {
            $0.storeQuotaBytes = settings.quotaBytes.map(QuotaThresholds.configured) ?? 0
        }
        if request.action != .list { try refuseIfCorrupt() }
        var rule = request.rule
        rule.prefix = rule.prefix.detached
        try storing { () throws(StorageError) in
            switch request.action {
            case .list: break
            case .remove: try quotas.remove(rule)
            case .setExtended where !rule.isExtended:
                response.refusal =
                    "this endpoint's release does not know these limits: upgrade all members first"
            case .set, .setExtended:
                let others = quotas.accounts.rules.count { !$0.limits.hasScope(of: rule) }
                response.refusal =
                    others < QuotaRule.countMax
                    ? rule.refusal ?? "" : "there are already \(QuotaRule.countMax) rules"
                if response.refusal.isEmpty { try quotas.set(rule) }
                response.matchesNothing = try !quotas.changes.hasKey(under: rule.prefix.array)
            default: response.refusal = "the leader's release does not know this action"
            }
            if request.action != .list, response.refusal.isEmpty {
                quotaEvent = .quotaRuleChanged(rule)
            }
            response.usage =
                try request.keys.isEmpty
                ? quotas.fullest(Int(request.accountsMax), isStoreFilling: isStoreFilling)
                : quotas.usage(of: request.keys, isStoreFilling: isStoreFilling)
        }
        noteChanges(response.usage.reduce(0) { $0 + $1.accounts.count })
        return response.encoded()
    }

    private var isStoreFilling: Bool {
        QuotaRule.isStoreFilling(
            bytesInUse: batch.bytesInUse, quota: settings.quotaBytes.map(QuotaThresholds.configured)
        )
    }

    /// Whether a prefix had no headroom left in the last minute, so that its history should be removed soon.
    func hasFullPrefix(at now: Tick) -> Bool {
        lastFullPrefix.map { now.since($0) < 60_000 } ?? false
    }

    /// Counts a new put, or a deletion if `valueBytes` is nil.
    func countForRules(
        _ key: Bytes, valueBytes: Int?, at revision: PackedRevision, replacing former: KeyRecord?
    )
        throws(StorageError)
    {
        noteAccounts(
            loaded: try quotas.add(
                key, valueBytes: valueBytes, at: revision, replacing: former, compacted: compacted))
    }

    /// Adds the time for loading and storing accounts to the batch's work and the request's allowance.
    private func noteAccounts(loaded count: Int) {
        guard count > 0 else { return }
        let work = count * QuotaLedger.changesPerAccount
        noteChanges(work)
        allowance.noteChange(weight: work)
    }

    /// Refuses a transaction if the puts on its path would exceed a rule; its deletions earn no credit.
    func admitByRules(_ txn: TxnRequest, _ path: TxnPath) throws(RequestFailure) {
        var puts: [PutRequest] = []
        func collect(_ txn: TxnRequest, _ path: TxnPath) {
            var nested = path.nested.makeIterator()
            for operation in path.succeeded ? txn.success : txn.failure {
                if case .put(let request) = operation { puts.append(request) }
                if case .txn(let inner) = operation, let innerPath = nested.next() {
                    collect(inner, innerPath)
                }
            }
        }
        collect(txn, path)
        try admitByRules(puts)
    }

    /// Refuses the puts of one request if together they would exceed a rule.
    ///
    /// A standby applies its source's changes without this check.
    func admitByRules(_ puts: some Collection<PutRequest>) throws(RequestFailure) {
        guard settings.enforcesQuotaRules else { return }
        // An upper bound is enough for nearly all requests, and needs no lookup of their keys.
        var bound = QuotaDemand()
        for put in puts { bound.addPut(key: put.key.count, value: put.value.count, former: nil) }
        let cachedCount = quotas.accounts.cachedCount
        defer { noteAccounts(loaded: quotas.accounts.cachedCount - cachedCount) }
        var isClear = true
        for put in puts {
            try forEachAccount(of: put) { limits, account, _ in
                if put.ignoreValue || limits.exceededLimit(by: bound, in: account.usage) != nil {
                    isClear = false
                }
            }
        }
        guard !isClear, let refusal = try refusal(of: puts) else { return }
        quotaEvent = .quotaRuleReached(refusal)
        let account = refusal.account
        if refusal.resource == .bytes,
            account.bytes >= refusal.rule.headroomEnd(of: .bytes, in: account)
        {
            lastFullPrefix = now
        }
        throw .refused(.noSpace)
    }

    private func refusal(of puts: some Collection<PutRequest>) throws(RequestFailure)
        -> QuotaRefusal?
    {
        var demands: [ObjectIdentifier: QuotaDemand] = [:]
        for put in puts {
            try allowance.admitOperation()
            let former = try liveRecord(of: put.key).flatMap { (record) throws(RequestFailure) in
                try storing { () throws(StorageError) in
                    try quotas.changes.with(changeAt: record.revision.rawValue) { $0.valueBytes }
                }
            }
            let value = put.ignoreValue ? former ?? 0 : put.value.count
            try forEachAccount(of: put) { _, account, _ in
                demands[ObjectIdentifier(account), default: QuotaDemand()]
                    .addPut(key: put.key.count, value: value, former: former)
            }
        }
        var refusal: QuotaRefusal?
        for put in puts where refusal == nil {
            try forEachAccount(of: put) { (limits, account, rule) throws(StorageError) in
                guard refusal == nil, let demand = demands[ObjectIdentifier(account)] else {
                    return
                }
                let usage = try quotas.usage(of: account, in: rule)
                refusal = limits.exceededLimit(by: demand, in: usage).map {
                    QuotaRefusal(
                        rule: limits, account: usage, resource: $0, requested: demand.amount(of: $0)
                    )
                }
                guard refusal == nil, limits.exceededLimit(by: demand, in: account.usage) != nil
                else { return }
                // The write passes only thanks to a running compaction, which may free less than was assumed. It must
                // end soon, and new data must not use up the headroom, which therefore begins again above it.
                lastFullPrefix = now
                if !demand.mayUseHeadroom { quotas.accounts.change(account) { $0.baseline = 0 } }
            }
        }
        return refusal
    }

    /// Calls `body` with the limits in force of each rule that covers a put, after updating the account's baselines.
    private func forEachAccount(
        of put: PutRequest,
        _ body: (QuotaRule, CachedAccount, CountedRule) throws(StorageError) -> Void
    )
        throws(RequestFailure)
    {
        guard !put.isCompactionMark else { return }
        try storing { () throws(StorageError) in
            try put.key.withUnsafeBytes { (key) throws(StorageError) in
                var next = quotas.accounts.innermostRule(of: key)
                while let rule = next {
                    next = rule.outer
                    let account = try quotas.accounts.account(of: key, in: rule)
                    var limits = rule.limits.inForce(isStoreFilling: isStoreFilling)
                    // A partial count of bytes is a lower bound, which can refuse a write but gives no baseline. A
                    // partial count of keys or current bytes may include deleted keys.
                    if !rule.isCounted {
                        limits.keysMax = 0
                        limits.currentBytesMax = 0
                    }
                    let baselines = (
                        rule.isCounted ? limits.baseline(of: .bytes, in: account.usage) : 0,
                        limits.baseline(of: .currentBytes, in: account.usage)
                    )
                    if baselines != (account.usage.baseline, account.usage.currentBaseline) {
                        quotas.accounts.change(account) {
                            ($0.baseline, $0.currentBaseline) = baselines
                        }
                    }
                    try body(limits, account, rule)
                }
            }
        }
    }
}
