// QuotaLedger.swift: keeps the usage of each quota rule exact while changes are added and compacted.
// Belongs here: counting, and when the counts are stored. Never here: refusing writes (Executor+Quota.swift).
// Invariant: a rule's accounts describe exactly the rows of `log` outside its gap. A new rule counts new changes at
// once, and closes its gap, the older history, in steps. The counts are stored only now and then, so a new ledger first
// counts the rows after them.

internal import Etcd
internal import Storage

/// The quota rules of one state of the store; only the leader's executor changes it.
final class QuotaLedger {
    private struct Difference {
        var bytes: Int64
        var keys: Int64 = 0
        var currentBytes: Int64 = 0

        func apply(to account: inout QuotaAccount) {
            account.bytes += bytes
            account.keys += keys
            account.currentBytes += currentBytes
        }
    }

    /// The counts are stored after this many changes or bytes, which bounds the rows that a new ledger must read.
    private static let unstoredChangesMax = 4096
    private static let unstoredBytesMax = 1 << 20
    /// The number of rows that can be scanned in the time of one key change.
    private static let rowsPerChange = 4
    /// The number of key changes that take as long as loading and storing one account.
    static let changesPerAccount = 6

    let accounts: QuotaAccounts
    let changes: ChangeSizes
    private let connection: Connection
    private let meta: MetaTable
    private var progress: QuotaProgress
    private var unstored = (changes: 0, bytes: 0)
    /// Whether the stored counts would be wrong or lack progress, unless the open batch stores them again.
    private var mustStore = false
    /// The rule ID at which the removal of obsolete rows continues.
    private var obsoleteID: Int64 = 0
    /// Whether a rule is not yet counted, or obsolete rows are left.
    private(set) var hasWork = false

    /// - Parameters:
    ///   - isTrusted: the state's `StateHeader.hasQuotaCounts`; without it, all rules are counted again.
    ///   - isReader: whether the counts of 0.10.0 will do, because they are only listed.
    init(connection: Connection, isTrusted: Bool, isReader: Bool = false) throws(StorageError) {
        self.connection = connection
        accounts = try QuotaAccounts(connection: connection)
        changes = ChangeSizes(connection: connection)
        meta = MetaTable(connection: connection)
        let rules = try QuotaRules(storedOn: connection).all
        progress = try meta.message(.quotaProgress)
        var isTrusted = isTrusted
        if !progress.hasCurrentBytes, !isReader { isTrusted = false }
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
    var hasCurrentBytes: Bool { progress.hasCurrentBytes }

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
        progress.hasObsoleteRows = true
        obsoleteID = 0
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
        progress.hasObsoleteRows = true
        obsoleteID = 0
        mustStore = true
        hasWork = true
    }

    #if SIMULATION
        /// Makes a new ledger count and store nothing, and leaves the stored rules and counts as they are.
        func ignoreRules() {
            accounts.setRules([])
            mustStore = false
            hasWork = false
            unstored = (0, 0)
        }
    #endif

    /// Makes rules whose gap is the whole history; the counts must be stored in the same batch.
    private func uncounted(_ rules: [QuotaRule]) throws(StorageError) -> [CountedRule] {
        progress.end = try changes.end()
        progress.hasCurrentBytes = true
        return rules.map {
            progress.lastID += 1
            return CountedRule($0, id: progress.lastID, gap: 0..<progress.end)
        }
    }

    private func storeRules() throws(StorageError) {
        try QuotaRules.with { $0.all = accounts.rules.map(\.limits) }.write(on: connection)
        mustStore = true
        noteWork()
    }

    private func noteWork() {
        hasWork = progress.hasObsoleteRows || accounts.rules.contains { !$0.isCounted }
    }

    // MARK: changes

    /// Counts a new put or deletion.
    ///
    /// - Parameters:
    ///   - valueBytes: nil for a deletion.
    ///   - former: the key's previous change.
    ///   - compacted: the store's compacted revision.
    /// - Returns: the number of accounts that had to be loaded.
    func add(
        _ key: Bytes, valueBytes: Int?, at revision: PackedRevision, replacing former: KeyRecord?,
        compacted: Int64
    ) throws(StorageError) -> Int {
        noteUnstored(at: revision.rawValue, bytes: key.count + (valueBytes ?? 0))
        let cachedCount = accounts.cachedCount
        try key.withUnsafeBytes { (key) throws(StorageError) in
            var next = accounts.innermostRule(of: key)
            guard next != nil else { return }
            let added = try difference(
                ofKey: key.count, value: valueBytes, replacing: former?.revision.rawValue ?? 0)
            while let rule = next {
                next = rule.outer
                let account = try accounts.account(of: key, in: rule)
                accounts.change(account, added.apply)
                if account.newHistory.revision != compacted { account.newHistory = (compacted, 0) }
                account.newHistory.bytes += added.bytes - added.currentBytes
            }
        }
        let loadedCount = accounts.cachedCount - cachedCount
        if accounts.isCacheFull { try writeBack() }
        return loadedCount
    }

    /// An account's usage with its `compactedBytes`.
    ///
    /// Only the running compaction finds out which rows are obsolete. Until it ends, all that is known to stay are the
    /// current values and the history that has arisen since it began.
    func usage(of account: CachedAccount, in rule: CountedRule) throws(StorageError) -> QuotaAccount
    {
        var usage = account.usage
        guard try meta.value(.compactionCursor) != nil else { return usage }
        var kept = rule.isCounted ? usage.currentBytes : 0
        if try meta.value(.compacted) == account.newHistory.revision {
            kept += account.newHistory.bytes
        }
        usage.compactedBytes = max(0, usage.bytes - kept)
        return usage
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
                let live = change.isLive ? Int64(keys) : 0
                return Difference(
                    bytes: isCounted ? -bytes : 0, keys: live, currentBytes: live * bytes)
            }
        }
    }

    /// Changes the key's account in each rule for which `difference` returns one.
    private func add(
        to key: UnsafeRawBufferPointer,
        _ difference: (CountedRule) throws(StorageError) -> Difference?
    ) throws(StorageError) {
        var next = accounts.innermostRule(of: key)
        while let rule = next {
            next = rule.outer
            guard let added = try difference(rule) else { continue }
            accounts.change(try accounts.account(of: key, in: rule), added.apply)
        }
    }

    /// Counts a stored change for some rules.
    private func count(_ change: ChangeSizes.Change, where isWanted: (CountedRule) -> Bool)
        throws(StorageError)
    {
        try add(to: change.key) { (rule) throws(StorageError) in
            guard isWanted(rule) else { return nil }
            return try difference(
                ofKey: change.key.count, value: change.isLive ? change.valueBytes : nil,
                replacing: change.previous)
        }
    }

    /// What a put or deletion adds; it replaces the key's previous change, unless compaction removed that.
    private func difference(ofKey key: Int, value: Int?, replacing previous: Int64)
        throws(StorageError) -> Difference
    {
        var added = Difference(bytes: QuotaRule.bytes(ofKey: key, value: value ?? 0))
        if value != nil {
            added.keys = 1
            added.currentBytes = added.bytes
        }
        guard previous != 0 else { return added }
        try changes.with(changeAt: previous) { (change) throws(StorageError) in
            guard change.isLive else { return }
            added.keys -= 1
            added.currentBytes -= QuotaRule.bytes(ofKey: key, value: change.valueBytes)
        }
        return added
    }

    private func noteUnstored(at revision: Int64, bytes: Int) {
        progress.end = revision + 1
        unstored = (unstored.changes + 1, unstored.bytes + bytes)
    }

    // MARK: background work

    /// Counts more of the history, or else removes obsolete rows, for about as long as `limit` key changes take.
    func step(limit: Int, pageLoadsMax: Int) throws(StorageError) {
        let loadsEnd = connection.pageLoads + pageLoadsMax
        let cachedEnd = accounts.cachedCount + limit / Self.changesPerAccount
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
            let ids = Set(accounts.rules.flatMap { [$0.id, CountedRule.currentID(of: $0.id)] })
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
        try hasRules || hasWork
            ? meta.set(.quotaProgress, to: progress.encoded()) : meta.remove(.quotaProgress)
        mustStore = false
        unstored = (0, 0)
    }

    private func writeBack() throws(StorageError) {
        try accounts.writeBack()
        mustStore = true
    }
}
