// Survey+Quotas.swift: findings about the quota rules.
// Belongs here: these rules and their messages. Never here: the quota of the whole store (Survey+Storage.swift).
// A full prefix is only a risk, because the cluster and all other prefixes work normally.

internal import Etcd
internal import Formatting

extension Survey {
    private static let prefixShareMax = 0.8
    private static let listedPrefixesMax = 10

    var quotaRuleFindings: [Finding] {
        let reports = reporting.compactMap(\.report.quotas).sorted { $0.index > $1.index }
        let complete = reports.first { $0.knowsExtendedRules }
        let latest = complete?.hasExtendedRules == true ? complete : reports.first
        guard let quotas = latest, quotas.ruleCount > 0 else { return [] }
        return [unenforcedRules(quotas), fullPrefixes(quotas)].compactMap { $0 }
    }

    private func unenforcedRules(_ quotas: QuotaReport) -> Finding? {
        guard let leader, let report = leader.report, !report.has(.partial) else { return nil }
        if let own = report.quotas, own.knowsExtendedRules || !quotas.hasExtendedRules {
            return nil
        }
        let (rules, missing) =
            report.quotas == nil
            ? ("The quota rules", "quotas by prefix")
            : ("Quota rules with --current-bytes or --soft-bytes", "these limits")
        return Finding(
            .prefixQuota, impact: .risk, summary: "\(rules) are not enforced.",
            evidence: ["The leader, \(leader.name), runs a release without \(missing)."],
            fix: "Upgrade all members.")
    }

    private func fullPrefixes(_ quotas: QuotaReport) -> Finding? {
        let refusals = leader?.report?.quotas?.refusals ?? []
        let others = quotas.limits.filter { limit in
            limit.share >= Self.prefixShareMax && !refusals.contains { $0.prefix == limit.prefix }
        }.sorted { $0.share > $1.share }
        guard let first = refusals.first ?? others.first else { return nil }
        let evidence =
            refusals.map {
                let isBytes = $0.resource != QuotaResource.keys.rawValue
                let size =
                    isBytes ? Units.size($0.requested) : Units.count(Int($0.requested), "new key")
                return
                    "In the last minute, a write of \(size) was refused when \(Self.describe($0, "had"))."
            }
            + others.map { "\(Self.describe($0, "has"))." }
        let cleanup =
            first.resource == QuotaResource.bytes.rawValue
            ? "compact the history, delete keys that are not needed, and compact again"
            : "delete keys that are not needed"
        return Finding(
            .prefixQuota, impact: .risk,
            summary: refusals.isEmpty
                ? "The prefix \(first.prefix) is near or above its quota."
                : "Writes to the prefix \(first.prefix) are refused by its quota.",
            evidence: Array(evidence.prefix(Self.listedPrefixesMax)),
            fix:
                "Stop the client that fills it. Then \(cleanup); or raise the limit with \"martlet quota set\". "
                + "See \"Free a full prefix\" in Quotas.md."
        )
    }

    private static func describe(_ limit: QuotaReport.Limit, _ verb: String) -> String {
        let sizes = "\(Units.size(limit.used)) of \(Units.size(limit.limit))"
        let amounts =
            switch QuotaResource(rawValue: limit.resource) {
            case .bytes: sizes
            case .currentBytes: "\(sizes) in current values"
            case .keys, nil: "\(limit.used) of \(limit.limit) \(limit.resource)"
            }
        return
            "\(limit.prefix) \(verb) \(amounts) (\(Units.percent(limit.share)), rule \(limit.rule))"
    }
}
