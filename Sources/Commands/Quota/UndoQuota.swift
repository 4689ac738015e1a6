// UndoQuota.swift: checks before an undo whether its writes fit the quota rules.
// Belongs here: adding up a plan's puts by account. Never here: what a rule allows (Etcd), the plan (UndoPlan.swift).

internal import Etcd
internal import Formatting
internal import Host
internal import Offline
internal import Transport

enum UndoQuota {
    /// The accounts per request, whose prefixes must fit the 64 KiB of a request.
    private static let accountsPerRequestMax = 64

    /// Why the plan would not fit; nil if it would, or if the caller cannot list the rules.
    static func obstacle(to plan: UndoPlan, _ cluster: ClusterClient) throws(CommandError)
        -> String?
    {
        let rules = try usage(.empty, cluster).map(\.rule)
        guard !rules.isEmpty else { return nil }
        for (rule, demands) in zip(rules, try demands(of: plan, in: rules)) {
            var prefixes = demands.keys.sorted()[...]
            while !prefixes.isEmpty {
                let request = QuotaRequest.with {
                    $0.keys = Array(prefixes.prefix(accountsPerRequestMax))
                }
                prefixes = prefixes.dropFirst(accountsPerRequestMax)
                guard let found = try usage(request, cluster).first(where: { $0.rule == rule })
                else { continue }
                for var account in found.accounts {
                    // A running compaction may end before the undo, and free less than this.
                    account.compactedBytes = 0
                    guard let demand = demands[account.prefix],
                        let excess = excess(demand, account, found.ruleInForce)
                    else { continue }
                    return
                        "the undo would not fit the quota rule \(rule.scopeText): \(account.prefix.readableText) "
                        + "\(excess). Raise the limit with \"martlet quota set\" first; a compaction would remove "
                        + "the history that the undo needs"
                }
            }
        }
        return nil
    }

    private static func demands(of plan: UndoPlan, in rules: [QuotaRule]) throws(CommandError)
        -> [[Bytes: QuotaDemand]]
    {
        var demands = rules.map { _ in [Bytes: QuotaDemand]() }
        // Deletions come last in a plan, so they free nothing for its puts.
        try plan.forEachPut { step in
            for (index, rule) in rules.enumerated() where step.key.withUnsafeBytes(rule.covers) {
                let prefix = step.key.withUnsafeBytes {
                    Bytes(Array($0[..<rule.accountLength(of: $0)]))
                }
                demands[index][prefix, default: QuotaDemand()].addPut(
                    key: step.key.count, value: step.value.count, former: step.previous?.value.count
                )
            }
        }
        return demands
    }

    private static func excess(_ demand: QuotaDemand, _ account: QuotaAccount, _ rule: QuotaRule)
        -> String?
    {
        guard let resource = rule.exceededLimit(by: demand, in: account, isOneRequest: false),
            let (used, limit) = rule.usage(of: resource, in: account)
        else { return nil }
        let total = used + demand.amount(of: resource)
        guard resource != .keys else { return "would have \(total) keys, and may have \(limit)" }
        let kind = resource == .currentBytes ? " in current values" : ""
        return "would have \(Units.size(total))\(kind), and may have \(Units.size(limit))"
    }

    private static func usage(_ request: QuotaRequest, _ cluster: ClusterClient)
        throws(CommandError)
        -> [QuotaUsage]
    {
        try EndpointFlags.withClientErrors { () throws(ClientError) -> [QuotaUsage] in
            do throws(ClientError) {
                let response: QuotaResponse? = try cluster.attemptIfImplemented(
                    .quota, request.encoded())
                return response?.usage ?? []
            } catch .refused {
                // An undo needs no role root, and a proxy may refuse the unknown call in any way.
                return []
            }
        }
    }
}
