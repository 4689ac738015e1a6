// QuotaLedger.swift: keeps the usage of each quota rule exact while changes are added and compacted.
// Belongs here: counting, and when the counts are stored. Never here: refusing writes (Executor+Quota.swift).
// Invariant: a rule's accounts describe exactly the rows of `log` before its cursor. A new rule's cursor moves through
// the history in steps. The counts are stored only now and then, so a new ledger first counts the rows after them.

internal import Etcd
internal import Storage

/// The quota rules of one state of the store; only the leader's executor changes it.
final class QuotaLedger {
    /// The counts are stored after this many changes or bytes, which bounds the rows that a new ledger must read.
    private static let unstoredChangesMax = 1024
    private static let unstoredBytesMax = 1 << 20
    /// The number of rows that can be scanned in the time of one key change.
    private static let rowsPerChange = 4

    let accounts: QuotaAccounts
    let changes: ChangeSizes
    private let connection: Connection
    private var progress: QuotaProgress
    private var unstored = (changes: 0, bytes: 0)
    /// Whether the stored counts would be wrong or lack progress, unless the open batch stores them again.
    private var mustStore = false
    /// The rule ID at which the removal of obsolete rows continues.
    private var obsoleteID: Int64 = 0
    /// Whether a rule is not yet counted, or obsolete rows are left.
    private(set) var hasWork = false

    /// - Parameter isTrusted: the state's `StateHeader.hasQuotaCounts`; without it, all rules are counted again.
    init(connection: Connection, isTrusted: Bool) throws(StorageError) {
        self.connection = connection
        accounts = try QuotaAccounts(connection: connection)
        changes = ChangeSizes(connection: connection)
        let meta = MetaTable(connection: connection)
        let rules = (try meta.message(.quotaRules) as QuotaRules).rules
        progress = try meta.message(.quotaProgress)
        var isTrusted = isTrusted
        #if SIMULATION
            if ServerBug.quotaTrustsOlderLeader.isPlanted { isTrusted = true }
        #endif
        guard rules.isEmpty || isTrusted && rules.count == progress.rules.count else {
            restart(rules)
            return
        }
        var end = progress.end
        #if SIMULATION
            if ServerBug.quotaSkipsUnstoredChanges.isPlanted { end = .max }
        #endif
        accounts.setRules(
            zip(rules, progress.rules).map { rule, stored in
                CountedRule(
                    rule, id: stored.id, cursor: stored.cursor == .max ? end : stored.cursor)
            })
        if progress.rules.contains(where: { $0.cursor == .max }) { try count(from: end) { true } }
        noteWork()
    }

    var hasRules: Bool { !accounts.rules.isEmpty }

    // MARK: rules

    /// Adds a rule, or replaces the limits of the rule with the same scope, which keeps its counts.
    func set(_ limits: QuotaRule) throws(StorageError) {
        if let rule = accounts.rules.first(where: { $0.limits.hasScope(of: limits) }) {
            rule.limits = limits
        } else {
            accounts.setRules(accounts.rules + [uncounted(limits)])
        }
        try storeRules()
    }

    func remove(_ scope: QuotaRule) throws(StorageError) {
        guard accounts.rules.contains(where: { $0.limits.hasScope(of: scope) }) else { return }
        try accounts.writeBack()
        accounts.setRules(accounts.rules.filter { !$0.limits.hasScope(of: scope) })
        (progress.hasObsoleteRows, obsoleteID) = (true, 0)
        try storeRules()
    }

    /// Discards all counts, because the history is about to be replaced.
    func restart() throws(StorageError) {
        guard hasRules else { return }
        try accounts.writeBack()
        restart(accounts.rules.map(\.limits))
    }

    private func restart(_ rules: [QuotaRule]) {
        accounts.setRules(rules.map(uncounted))
        (progress.end, progress.hasObsoleteRows, obsoleteID) = (0, true, 0)
        (mustStore, hasWork) = (true, true)
    }

    private func uncounted(_ limits: QuotaRule) -> CountedRule {
        progress.lastID += 1
        return CountedRule(limits, id: progress.lastID, cursor: 0)
    }

    private func storeRules() throws(StorageError) {
        try QuotaRules.with { $0.rules = accounts.rules.map(\.limits) }.write(on: connection)
        mustStore = true
        noteWork()
    }

    private func noteWork() {
        hasWork = progress.hasObsoleteRows || accounts.rules.contains { !$0.isCounted }
    }

    // MARK: changes

    /// Counts a new put or deletion.
    ///
    /// - Parameter keys: by how much it changes the number of keys.
    func add(_ key: Bytes, valueBytes: Int, keys: Int64, at revision: PackedRevision)
        throws(StorageError)
    {
        progress.end = revision.rawValue + 1
        unstored = (unstored.changes + 1, unstored.bytes + key.count + valueBytes)
        let bytes = QuotaRule.bytes(ofKey: key.count, value: valueBytes)
        try key.withUnsafeBytes { (key) throws(StorageError) in
            try add(bytes: bytes, to: key) { $0.isCounted ? keys : nil }
        }
        if accounts.isCacheFull { try writeBack() }
    }

    /// What a compaction must call; nil without rules.
    var removalObserver: Compactor.RemovalObserver? {
        guard hasRules else { return nil }
        return { [self] (revision, successor) throws(StorageError) in
            try remove(changeAt: revision, successor: successor)
        }
    }

    /// Stops counting a change that compaction is about to remove.
    ///
    /// - Parameter successor: the change that replaced it. Until that is counted, the key still counts as existing.
    private func remove(changeAt revision: Int64, successor: Int64) throws(StorageError) {
        try changes.with(changeAt: revision) { (change) throws(StorageError) in
            let bytes = QuotaRule.bytes(ofKey: change.key.count, value: change.valueBytes)
            try add(bytes: -bytes, to: change.key) { rule in
                var isCounted = revision < rule.cursor
                #if SIMULATION
                    if ServerBug.quotaSubtractsUncounted.isPlanted { isCounted = true }
                #endif
                guard isCounted else { return nil }
                mustStore = true
                return change.isLive && successor >= rule.cursor ? -1 : 0
            }
        }
    }

    /// Changes the key's account in each rule for which `keys` returns a change of the number of keys.
    private func add(
        bytes: Int64, to key: UnsafeRawBufferPointer,
        keys: (CountedRule) throws(StorageError) -> Int64?
    ) throws(StorageError) {
        var next = accounts.innermostRule(of: key)
        while let rule = next {
            next = rule.outer
            guard let keys = try keys(rule) else { continue }
            accounts.change(try accounts.account(of: key, in: rule)) {
                ($0.bytes, $0.keys) = ($0.bytes + bytes, $0.keys + keys)
            }
        }
    }

    // MARK: background work

    /// Counts more of the history, or else removes obsolete rows, for about as long as `limit` key changes take.
    func step(limit: Int, pageLoadsMax: Int) throws(StorageError) {
        let (loadsEnd, cachedEnd) = (
            connection.pageLoads + pageLoadsMax, accounts.cachedCount + limit
        )
        var rowsLeft = limit * Self.rowsPerChange
        func spend(rows: Int) -> Bool {
            rowsLeft -= rows
            return rowsLeft > 0 && accounts.cachedCount < cachedEnd
                && connection.pageLoads < loadsEnd && !connection.isOverdue
        }
        if let start = accounts.rules.map(\.cursor).min(), start != .max {
            try count(from: start) { spend(rows: 1) }
        } else {
            let ids = Set(accounts.rules.map(\.id))
            repeat {
                progress.hasObsoleteRows = try accounts.table.removeRow(
                    from: &obsoleteID, keeping: ids)
            } while progress.hasObsoleteRows && spend(rows: Self.rowsPerChange)
        }
        mustStore = true
        noteWork()
    }

    /// Advances the rules whose cursor is not before `start`, by at least one change.
    private func count(from start: Int64, while mayContinue: () -> Bool) throws(StorageError) {
        var next = start
        let isAtEnd = try changes.scan(from: start) { (change) throws(StorageError) in
            var keys: Int64?
            let bytes = QuotaRule.bytes(ofKey: change.key.count, value: change.valueBytes)
            try add(bytes: bytes, to: change.key) { (rule) throws(StorageError) in
                guard (start...change.revision).contains(rule.cursor) else { return nil }
                if keys == nil { keys = try keyCountChange(of: change) }
                return keys
            }
            next = change.revision + 1
            unstored = (unstored.changes + 1, unstored.bytes + change.key.count + change.valueBytes)
            progress.end = max(progress.end, next)
            return mayContinue()
        }
        for rule in accounts.rules where rule.cursor >= start {
            rule.cursor = isAtEnd ? .max : max(rule.cursor, next)
        }
    }

    /// A change replaces the key's previous one in the count of keys, unless compaction has removed that.
    private func keyCountChange(of change: ChangeSizes.Change) throws(StorageError) -> Int64 {
        let wasLive = try changes.with(changeAt: change.previous) { $0.isLive } == true
        return (change.isLive ? 1 : 0) - (wasLive ? 1 : 0)
    }

    // MARK: storing

    /// Stores the counts if they are due; called before each batch commits.
    func endBatch() throws(StorageError) {
        guard
            mustStore || unstored.changes >= Self.unstoredChangesMax
                || unstored.bytes >= Self.unstoredBytesMax || accounts.isCacheFull
        else { return }
        try writeBack()
        progress.rules = accounts.rules.map { QuotaProgress.Rule(id: $0.id, cursor: $0.cursor) }
        let meta = MetaTable(connection: connection)
        try hasRules || hasWork
            ? meta.set(.quotaProgress, to: progress.encoded()) : meta.remove(.quotaProgress)
        (mustStore, unstored) = (false, (0, 0))
    }

    private func writeBack() throws(StorageError) {
        try accounts.writeBack()
        mustStore = true
    }
}
