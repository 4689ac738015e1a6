// QuotaListing.swift: the quota rules and their usage, as a table and as JSON.
// Belongs here: presentation, for `martlet quota` and `martlet top`. Never here: requests (QuotaClient.swift).

internal import Etcd
internal import Formatting
internal import Host

struct QuotaListing {
    static let columns = [
        "rule", "prefix", "bytes", "bytes_limit", "keys", "keys_limit", "current_bytes",
        "current_bytes_limit",
    ]

    private let usage: [QuotaUsage]

    init(_ usage: [QuotaUsage]) { self.usage = usage }

    var isEmpty: Bool { usage.isEmpty }

    /// A table with a row for each account, and for each rule without one.
    func lines(widthMax: Int = .max) -> [String] {
        func limit(_ bytes: Int64) -> String { bytes > 0 ? " of \(Units.size(bytes))" : "" }
        let rows = usage.flatMap { usage -> [[String]] in
            let rule = usage.rule
            func row(_ account: QuotaAccount?) -> [String] {
                let bytes = account.map { Units.size($0.bytes) } ?? "-"
                let current = account.flatMap(usage.currentBytes).map { Units.size($0) } ?? "-"
                let keys = account.map { "\($0.keys)" } ?? "-"
                return [
                    rule.scopeText, account?.prefix.readableText ?? "-",
                    "\(current)\(limit(rule.currentBytesMax))",
                    "\(bytes)\(limit(rule.bytesMax))\(rule.isSoft ? " (soft)" : "")",
                    keys + (rule.keysMax > 0 ? " of \(rule.keysMax)" : ""),
                    usage.isCounting
                        ? "counting" : Units.percent(account.map(usage.ruleInForce.share) ?? 0),
                ]
            }
            return usage.accounts.isEmpty ? [row(nil)] : usage.accounts.map(row)
        }
        let note =
            "A rule applies fully once its keys are counted; \"martlet quota list\" shows when."
        return TextTable.lines(
            [["RULE", "PREFIX", "CURRENT", "SIZE", "KEYS", "USED"]] + rows, widthMax: widthMax)
            + (usage.contains(where: \.isCounting) ? [note] : [])
    }

    /// A row with `columns` for each account.
    var rows: [[QueryValue]] {
        func limit(_ value: Int64) -> QueryValue { value > 0 ? .integer(value) : .null }
        return usage.flatMap { usage in
            usage.accounts.map {
                [
                    .text(Bytes(usage.rule.scopeText)), .text(Bytes($0.prefix.readableText)),
                    .integer($0.bytes), limit(usage.rule.bytesMax), .integer($0.keys),
                    limit(usage.rule.keysMax),
                    usage.currentBytes(of: $0).map(QueryValue.integer) ?? .null,
                    limit(usage.rule.currentBytesMax),
                ]
            }
        }
    }

    var json: JSON {
        JSON(
            usage.map { usage in
                let rule = usage.rule
                let accounts = usage.accounts.map {
                    JSON([
                        ("prefix", JSON($0.prefix.readableText)), ("bytes", JSON($0.bytes)),
                        ("keys", JSON($0.keys)),
                        ("current_bytes", JSON(usage.currentBytes(of: $0))),
                    ])
                }
                let currentLimit: Int64? = rule.currentBytesMax > 0 ? rule.currentBytesMax : nil
                return JSON([
                    ("prefix", JSON(rule.prefix.readableText)),
                    ("each_child", JSON(rule.isPerChild)),
                    ("bytes_limit", JSON(rule.bytesMax > 0 ? rule.bytesMax : nil)),
                    ("keys_limit", JSON(rule.keysMax > 0 ? rule.keysMax : nil)),
                    ("current_bytes_limit", JSON(currentLimit)),
                    ("bytes_limit_soft", JSON(rule.isSoft)),
                    ("counting", JSON(usage.isCounting)), ("usage", JSON(accounts)),
                ])
            })
    }
}

extension QuotaUsage {
    fileprivate func currentBytes(of account: QuotaAccount) -> Int64? {
        hasCurrentBytes ? account.currentBytes : nil
    }
}
