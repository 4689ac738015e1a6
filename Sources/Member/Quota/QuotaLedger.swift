// QuotaLedger.swift: keeps the usage of each quota rule exact while changes are added and compacted.
// Belongs here: counting, and when the counts are stored. Never here: refusing writes (Executor+Quota.swift).
// Invariant: a rule's accounts describe exactly the rows of `log` outside its gap. A new rule counts new changes at
// once, and closes its gap, the older history, in steps. The counts are stored only now and then, so a new ledger first
// counts the rows after them.

internal import Etcd
internal import Storage

/// The quota rules of one state of the store; only the leader's executor changes it.
final class QuotaLedger {
    /// The counts are stored after this many changes or bytes, which bounds the rows that a new ledger must read.
    private static let unstoredChangesMax = 4096
    private static let unstoredBytesMax = 1 << 20
    /// The number of rows that can be scanned in the time of one key change.
    private static let rowsPerChange = 4
    /// The number of key changes that take as long as loading and storing one account.
    static let changesPerAccount = 3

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
            try restart(rules)
            return
        }
        accounts.setRules(
            zip(rules, progress.rules).map { rule, stored in
                CountedRule(
                    rule, id: stored.id, gap: min(stored.gapStart, stored.gapEnd)..<stored.gapEnd)
            })
        noteWork()
        #if SIMULATION
            if ServerBug.quotaSkipsUnstoredChanges.isPlanted { return }
        #endif
        guard hasRules else { return }
        _ = try changes.scan(from: progress.end) { (change) throws(StorageError) in
            try count(change) { _ in true }
            noteUnstored(at: change.revision, bytes: change.key.count + change.valueBytes)
            return true
        }
    }

    var hasRules: Bool { !accounts.rules.isEmpty }

    // MARK: rules

    /// Adds a rule, or replaces the limits of the rule with the same scope, which keeps its counts.
    func set(_ limits: QuotaRule) throws(StorageError) {
        if let rule = accounts.rules.first(where: { $0.limits.hasScope(of: limits) }) {
            rule.limits = limits
        } else {
            accounts.setRules(try accounts.rules + uncounted([limits]))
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

    /// Discards all counts, because rows were added or removed without being counted.
    func restart() throws(StorageError) {
        guard hasRules else { return }
        try accounts.writeBack()
        try restart(accounts.rules.map(\.limits))
    }

    private func restart(_ rules: [QuotaRule]) throws(StorageError) {
        accounts.setRules(try uncounted(rules))
        (progress.hasObsoleteRows, obsoleteID) = (true, 0)
        (mustStore, hasWork) = (true, true)
    }

    #if SIMULATION
        /// Makes a new ledger count and store nothing, and leaves the stored rules and counts as they are.
        func ignoreRules() {
            accounts.setRules([])
            (mustStore, hasWork, unstored) = (false, false, (0, 0))
        }
    #endif

    /// Makes rules whose gap is the whole history; the counts must be stored in the same batch.
    private func uncounted(_ rules: [QuotaRule]) throws(StorageError) -> [CountedRule] {
        progress.end = try changes.end()
        return rules.map {
            progress.lastID += 1
            return CountedRule($0, id: progress.lastID, gap: 0..<progress.end)
        }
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
    /// - Returns: the number of accounts that had to be loaded.
    func add(_ key: Bytes, valueBytes: Int, keys: Int64, at revision: PackedRevision)
        throws(StorageError) -> Int
    {
        noteUnstored(at: revision.rawValue, bytes: key.count + valueBytes)
        let bytes = QuotaRule.bytes(ofKey: key.count, value: valueBytes)
        let cachedCount = accounts.cachedCount
        try key.withUnsafeBytes { (key) throws(StorageError) in
            try add(to: key) { _ in (bytes, keys) }
        }
        let loadedCount = accounts.cachedCount - cachedCount
        if accounts.isCacheFull { try writeBack() }
        return loadedCount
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
    /// - Parameter successor: the change that replaced it.
    private func remove(changeAt revision: Int64, successor: Int64) throws(StorageError) {
        try changes.with(changeAt: revision) { (change) throws(StorageError) in
            let bytes = QuotaRule.bytes(ofKey: change.key.count, value: change.valueBytes)
            try add(to: change.key) { rule in
                var isCounted = !rule.gap.contains(revision)
                #if SIMULATION
                    if ServerBug.quotaSubtractsUncounted.isPlanted { isCounted = true }
                #endif
                mustStore = true
                // The change added its key if it is counted, and a counted successor subtracted it again.
                let keys = (rule.gap.contains(successor) ? 0 : 1) - (isCounted ? 1 : 0)
                return (isCounted ? -bytes : 0, change.isLive ? Int64(keys) : 0)
            }
        }
    }

    /// Changes the key's account in each rule for which `difference` returns one.
    private func add(
        to key: UnsafeRawBufferPointer,
        _ difference: (CountedRule) throws(StorageError) -> (bytes: Int64, keys: Int64)?
    ) throws(StorageError) {
        var next = accounts.innermostRule(of: key)
        while let rule = next {
            next = rule.outer
            guard let (bytes, keys) = try difference(rule) else { continue }
            accounts.change(try accounts.account(of: key, in: rule)) {
                ($0.bytes, $0.keys) = ($0.bytes + bytes, $0.keys + keys)
            }
        }
    }

    /// Counts a stored change for some rules; it replaces the key's previous change, unless compaction removed that.
    private func count(_ change: ChangeSizes.Change, where isWanted: (CountedRule) -> Bool)
        throws(StorageError)
    {
        let bytes = QuotaRule.bytes(ofKey: change.key.count, value: change.valueBytes)
        try add(to: change.key) { (rule) throws(StorageError) in
            guard isWanted(rule) else { return nil }
            let wasLive = try changes.with(changeAt: change.previous) { $0.isLive } == true
            return (bytes, (change.isLive ? 1 : 0) - (wasLive ? 1 : 0))
        }
    }

    private func noteUnstored(at revision: Int64, bytes: Int) {
        progress.end = revision + 1
        unstored = (unstored.changes + 1, unstored.bytes + bytes)
    }

    // MARK: background work

    /// Counts more of the history, or else removes obsolete rows, for about as long as `limit` key changes take.
    func step(limit: Int, pageLoadsMax: Int) throws(StorageError) {
        let (loadsEnd, cachedEnd) = (
            connection.pageLoads + pageLoadsMax,
            accounts.cachedCount + limit / Self.changesPerAccount
        )
        var rowsLeft = limit * Self.rowsPerChange
        func spend(rows: Int) -> Bool {
            rowsLeft -= rows
            return rowsLeft > 0 && accounts.cachedCount < cachedEnd
                && connection.pageLoads < loadsEnd && !connection.isOverdue
        }
        let gaps = accounts.rules.map(\.gap).filter { !$0.isEmpty }
        if let first = gaps.min(by: { $0.lowerBound < $1.lowerBound }) {
            try close(first) { spend(rows: 1) }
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

    /// Counts at least one change of the gap that starts first, also for the other gaps that contain it.
    private func close(_ gap: Range<Int64>, while mayContinue: () -> Bool) throws(StorageError) {
        var next = gap.lowerBound
        let isAtEnd = try changes.scan(from: next) { (change) throws(StorageError) in
            try count(change) { $0.gap.contains(change.revision) }
            next = change.revision + 1
            return next < gap.upperBound && mayContinue()
        }
        for rule in accounts.rules {
            rule.gap = ((isAtEnd ? Int64.max : next)..<Int64.max).clamped(to: rule.gap)
        }
    }

    // MARK: storing

    /// Stores the counts if they are due; called before each batch commits.
    func endBatch() throws(StorageError) {
        guard
            mustStore || unstored.changes >= Self.unstoredChangesMax
                || unstored.bytes >= Self.unstoredBytesMax || accounts.isCacheFull
        else { return }
        try writeBack()
        progress.rules = accounts.rules.map {
            QuotaProgress.Rule(id: $0.id, gapStart: $0.gap.lowerBound, gapEnd: $0.gap.upperBound)
        }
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
