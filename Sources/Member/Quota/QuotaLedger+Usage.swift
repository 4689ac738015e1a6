// QuotaLedger+Usage.swift: lists the quota rules with their usage.
// Belongs here: choosing the accounts to list. Never here: counting (QuotaLedger.swift), presentation.

package import Etcd
package import Storage

extension QuotaLedger {
    /// The maximum number of accounts in one list, which the leader makes within a batch.
    private static let listedMax = 2000

    /// Each rule with its fullest accounts.
    func fullest(_ wanted: Int, isStoreFilling: Bool = false) throws(StorageError) -> [QuotaUsage] {
        let perChild = accounts.rules.count(where: \.limits.isPerChild)
        let count = min(max(wanted, 1), Self.listedMax / max(perChild, 1))
        return try usage(count: count, isStoreFilling) { (rule) throws(StorageError) in
            try accounts.candidates(for: rule, count: count)
        }
    }

    /// Each rule with the accounts of those keys that it covers.
    func usage(of keys: [Bytes], isStoreFilling: Bool) throws(StorageError) -> [QuotaUsage] {
        try usage(count: .max, isStoreFilling) { rule in
            keys.prefix(Self.listedMax).filter { $0.withUnsafeBytes(rule.limits.covers) }
        }
    }

    private func usage(
        count: Int, _ isStoreFilling: Bool, keys: (CountedRule) throws(StorageError) -> [Bytes]
    )
        throws(StorageError) -> [QuotaUsage]
    {
        try accounts.rules.map { (rule) throws(StorageError) in
            let limits = rule.limits.inForce(isStoreFilling: isStoreFilling)
            var found: [Bytes: (share: Double, account: QuotaAccount)] = [:]
            for key in rule.isCounted ? try keys(rule) : [] {
                let account = try key.withUnsafeBytes { (key) throws(StorageError) in
                    try usage(of: accounts.account(of: key, in: rule), in: rule)
                }
                found[account.prefix] = (limits.share(of: account), account)
            }
            let ordered = found.values.sorted {
                ($1.share, $1.account.bytes, $0.account.prefix) < (
                    $0.share, $0.account.bytes, $1.account.prefix
                )
            }
            return .with {
                $0.rule = rule.limits
                $0.isCounting = !rule.isCounted
                $0.isStoreFilling = isStoreFilling
                $0.hasCurrentBytes = hasCurrentBytes
                $0.accounts = ordered.prefix(count).map(\.account)
            }
        }
    }
}

extension QuotaUsage {
    /// Reads each rule with its fullest accounts, as of a reader's state.
    package static func list(
        on connection: Connection, in view: StoreView, accountsMax: Int, isStoreFilling: Bool
    )
        throws(StorageError) -> [QuotaUsage]
    {
        try QuotaLedger(connection: connection, isTrusted: view.hasQuotaCounts, isReader: true)
            .fullest(accountsMax, isStoreFilling: isStoreFilling)
    }
}
