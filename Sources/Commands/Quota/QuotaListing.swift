// QuotaListing.swift: the quota rules and their usage, as a table and as JSON.
// Belongs here: presentation, for `martlet quota` and `martlet top`. Never here: requests (QuotaClient.swift).

internal import Etcd
internal import Formatting
internal import Server

struct QuotaListing {
    static let columns = ["rule", "prefix", "bytes", "bytes_limit", "keys", "keys_limit"]

    private let usage: [QuotaUsage]

    init(_ usage: [QuotaUsage]) { self.usage = usage }

    var isEmpty: Bool { usage.isEmpty }

    /// A table with a row for each account, and for each rule without one.
    func lines(widthMax: Int = .max) -> [String] {
        let rows = usage.flatMap { usage -> [[String]] in
            let rule = usage.rule
            func row(_ account: QuotaAccount?) -> [String] {
                let bytes = account.map { Units.size($0.bytes) } ?? "-"
                let keys = account.map { "\($0.keys)" } ?? "-"
                return [
                    rule.scopeText, account?.prefix.readableText ?? "-",
                    bytes + (rule.bytesMax > 0 ? " of \(Units.size(rule.bytesMax))" : ""),
                    keys + (rule.keysMax > 0 ? " of \(rule.keysMax)" : ""),
                    usage.isCounting ? "counting" : Units.percent(account.map(rule.share) ?? 0),
                ]
            }
            return usage.accounts.isEmpty ? [row(nil)] : usage.accounts.map(row)
        }
        let note =
            "A rule applies fully once its keys are counted; \"martlet quota list\" shows when."
        return TextTable.lines(
            [["RULE", "PREFIX", "SIZE", "KEYS", "USED"]] + rows, widthMax: widthMax)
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
                    ])
                }
                return JSON([
                    ("prefix", JSON(rule.prefix.readableText)),
                    ("each_child", JSON(rule.isPerChild)),
                    ("bytes_limit", JSON(rule.bytesMax > 0 ? rule.bytesMax : nil)),
                    ("keys_limit", JSON(rule.keysMax > 0 ? rule.keysMax : nil)),
                    ("counting", JSON(usage.isCounting)), ("usage", JSON(accounts)),
                ])
            })
    }
}
