// QuotaAccounts.swift: finds the rules and accounts of a key, and caches the accounts.
// Belongs here: the lookup and the write-back cache. Never here: which changes are counted (QuotaLedger.swift).

internal import Etcd
internal import Storage

/// A rule, with the progress of its count.
final class CountedRule {
    var limits: QuotaRule
    let id: Int64
    /// The packed revisions that are not counted yet.
    var gap: Range<Int64>
    /// The next rule whose prefix covers this one's.
    fileprivate(set) var outer: CountedRule?
    fileprivate var accounts: [Bytes: CachedAccount] = [:]
    /// The account that was used last, which is found without hashing.
    fileprivate var recent: CachedAccount?

    init(_ limits: QuotaRule, id: Int64, gap: Range<Int64>) {
        self.limits = limits
        self.id = id
        self.gap = gap
    }

    var isCounted: Bool { gap.isEmpty }

    /// The ID of the rows with a rule's current bytes; 0.10.0 could not write to a table with another column.
    static func currentID(of id: Int64) -> Int64 { id + 1 << 32 }
}

final class CachedAccount {
    let ruleID: Int64
    fileprivate(set) var usage: QuotaAccount
    fileprivate var isDirty = false
    /// The history that has arisen since the compaction at `revision` began, and while this account was cached.
    var newHistory: (revision: Int64, bytes: Int64) = (0, 0)

    fileprivate init(ruleID: Int64, usage: QuotaAccount) {
        self.ruleID = ruleID
        self.usage = usage
    }
}

/// The rules and their accounts on one connection.
final class QuotaAccounts {
    /// Each account has two rows, and storing 2,048 rows takes about 30 ms.
    private static let cachedMax = 1024

    let table: QuotaTable
    /// Ordered by prefix.
    private(set) var rules: [CountedRule] = []
    private var index = PrefixIndex()
    /// The accounts that differ from their rows, in the order of their first change.
    private var dirty: [CachedAccount] = []
    /// The number of accounts that were read from the table since the cache was last emptied.
    private(set) var cachedCount = 0

    init(connection: Connection) throws(StorageError) {
        table = try QuotaTable(connection: connection)
    }

    var isCacheFull: Bool { cachedCount >= Self.cachedMax }

    func setRules(_ unordered: [CountedRule]) {
        rules = unordered.sorted { $0.limits.precedes($1.limits) }
        index = PrefixIndex(rules.map(\.limits.prefix))
        for (position, rule) in rules.enumerated() {
            rule.outer = index.outer(of: position).map { rules[$0] }
        }
    }

    /// The rule with the longest prefix of the key; `outer` leads to all other rules that cover it.
    func innermostRule(of key: UnsafeRawBufferPointer) -> CountedRule? {
        index.longest(of: key).map { rules[$0] }
    }

    /// The account of a key that the rule covers.
    func account(of key: UnsafeRawBufferPointer, in rule: CountedRule) throws(StorageError)
        -> CachedAccount
    {
        if !rule.limits.isPerChild, let recent = rule.recent { return recent }
        let name = UnsafeRawBufferPointer(rebasing: key[..<rule.limits.accountLength(of: key)])
        if let recent = rule.recent,
            recent.usage.prefix.withUnsafeBytes({ Bytes.order($0, name) }) == 0
        {
            return recent
        }
        let prefix = Bytes(Array(name))
        let account: CachedAccount
        if let cached = rule.accounts[prefix] {
            account = cached
        } else {
            var usage = QuotaAccount.with { $0.prefix = prefix }
            (usage.bytes, usage.keys, usage.baseline) = try table.usage(rule: rule.id, prefix: name)
            (usage.currentBytes, _, usage.currentBaseline) = try table.usage(
                rule: CountedRule.currentID(of: rule.id), prefix: name)
            account = CachedAccount(ruleID: rule.id, usage: usage)
            rule.accounts[prefix] = account
            cachedCount += 1
        }
        rule.recent = account
        return account
    }

    func change(_ account: CachedAccount, _ body: (inout QuotaAccount) -> Void) {
        body(&account.usage)
        guard !account.isDirty else { return }
        account.isDirty = true
        dirty.append(account)
    }

    /// The prefixes among which a rule's fullest accounts are, possibly with duplicates.
    func candidates(for rule: CountedRule, count: Int) throws(StorageError) -> [Bytes] {
        guard rule.limits.isPerChild else { return [rule.limits.prefix] }
        var stored = try table.largest(rule: rule.id, count: count)
        if rule.limits.currentBytesMax > 0 {
            stored += try table.largest(rule: CountedRule.currentID(of: rule.id), count: count)
        }
        return stored.map { Bytes($0) }
            + dirty.filter { $0.ruleID == rule.id }.map(\.usage.prefix)
    }

    /// Stores the changed accounts, and empties a full cache.
    func writeBack() throws(StorageError) {
        for account in dirty {
            let usage = account.usage
            try usage.prefix.withUnsafeBytes { (prefix) throws(StorageError) in
                try table.set(
                    (usage.bytes, usage.keys, usage.baseline), rule: account.ruleID, prefix: prefix)
                try table.set(
                    (usage.currentBytes, 0, usage.currentBaseline),
                    rule: CountedRule.currentID(of: account.ruleID), prefix: prefix)
            }
            account.isDirty = false
        }
        dirty = []
        guard isCacheFull else { return }
        for rule in rules {
            rule.recent = nil
            rule.accounts = [:]
        }
        cachedCount = 0
    }
}
