// QuotaMetrics.swift: the metrics, report and log lines of the quota rules.
// Belongs here: reading the usage, and remembering refusals. Never here: counting (Member/Quota), findings.

internal import Diagnostics
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Query
internal import Raft
internal import Storage
internal import Synchronization

/// The usage of the quota rules as this member last read it, and the writes that it refused as leader; thread-safe.
final class QuotaMetrics: Sendable {
    private struct Refusals {
        var latest: QuotaRefusal
        var time: Tick
        var loggedAt: Tick
    }

    private struct State {
        /// Weak, so that the metrics never keep the pages of a stopped node.
        weak var pages: PageStore?
        var status: SharedStatus?
        var storeQuota: Int64?
        var readIndex: LogIndex?
        var usage: [QuotaUsage] = []
        var refusals: [Refusals] = []
        /// Whether the metrics show aliases in place of prefixes, because their reader has no login.
        var hidesNames = true
    }

    /// Metrics and reports have only a rule's fullest children, and only from half its limit.
    private static let childrenMax = 5
    private static let childShareMin = 0.5
    /// For how long a refusal is reported, and how often the refusals of one prefix are logged.
    private static let refusalMilliseconds: UInt64 = 60_000
    private static let refusingPrefixesMax = 16

    private let state = Mutex(State())
    private let refusalCounts = LabeledCounter(["prefix"])

    func register(_ registry: inout MetricRegistry) {
        var family = MetricFamily(
            name: "martlet_prefix_quota_usage_ratio",
            help: "The share that a prefix uses of a quota rule's limit on bytes or keys.",
            kind: .gauge, series: [])
        family.dynamic = { [self] in
            report.limits.map { $0.hiding(label) }.map { limit in
                let labels = [
                    ("prefix", limit.prefix), ("resource", limit.resource), ("rule", limit.rule),
                ]
                return (MetricLabels(labels), .computed { limit.share })
            }
        }
        registry.add(family)
        var refused = MetricFamily(
            name: "martlet_prefix_quota_refusals_total",
            help: "Writes that this member refused as leader because of a quota rule.",
            kind: .counter, series: [])
        refused.dynamic = { [self] in refusalCounts.series(showing: label) }
        registry.add(refused)
    }

    /// What stands for a prefix; it is the same on all members, and only they know the incarnation.
    func alias(of prefix: String) -> String {
        let incarnation = state.withLock { $0.status?.replica.incarnation ?? 0 }
        let digest = SHA256.of(Array("\(incarnation) \(prefix)".utf8))
        return "hidden-\(SHA256.text(Array(digest.prefix(6))))"
    }

    private func label(of prefix: String) -> String {
        state.withLock { $0.hidesNames } ? alias(of: prefix) : prefix
    }

    /// Prepares a scrape.
    func refresh(hidingNames: Bool) {
        state.withLock { $0.hidesNames = hidingNames }
        refresh()
    }

    func bind(_ pages: PageStore, _ status: SharedStatus, storeQuota: Int64?) {
        state.withLock {
            $0.pages = pages
            $0.status = status
            $0.storeQuota = storeQuota
        }
    }

    /// Reads the usage for a scrape or a report, if the store has changed; after an error, the last reading stays.
    func refresh() {
        let (pages, status, readIndex) = state.withLock { ($0.pages, $0.status, $0.readIndex) }
        guard let pages, let status, status.replica.incarnation != 0,
            case let index = status.published.applied,
            index != readIndex
        else { return }
        let isStoreFilling = QuotaRule.isStoreFilling(
            bytesInUse: status.published.bytesInUse,
            quota: status.settings.quotaBytes(or: state.withLock { $0.storeQuota }))
        do throws(StorageError) {
            let usage = try LoopStore(pages: pages) { _ in }.read {
                (keys, view) throws(StorageError) in
                try QuotaUsage.list(
                    on: keys.connection, in: view, accountsMax: Self.childrenMax,
                    isStoreFilling: isStoreFilling)
            }
            state.withLock {
                $0.usage = usage
                $0.readIndex = index
            }
        } catch {
            // The replica and the readers of clients report a failing store.
        }
    }

    var report: QuotaReport {
        let (usage, refusals, index) = state.withLock { ($0.usage, $0.refusals, $0.readIndex) }
        let now = MonotonicClock.now
        return .with { report in
            report.index = index?.rawValue ?? 0
            report.ruleCount = Int64(usage.count)
            report.knowsExtendedRules = true
            report.hasExtendedRules = usage.contains { $0.rule.isExtended }
            for usage in usage {
                let rule = usage.ruleInForce
                for account in usage.accounts
                where !rule.isPerChild || rule.share(of: account) >= Self.childShareMin {
                    report.limits += QuotaResource.allCases.compactMap {
                        Self.limit($0, rule, account)
                    }
                }
            }
            report.refusals = refusals.filter { now.since($0.time) < Self.refusalMilliseconds }
                .compactMap { Self.limit($0.latest) }
        }
    }

    /// Stops reporting the refusals of a rule that has been changed or removed.
    func forgetRefusals(by rule: QuotaRule) {
        state.withLock { $0.refusals.removeAll { $0.latest.rule.hasScope(of: rule) } }
    }

    /// Counts a refusal, and logs it unless its prefix was logged recently.
    func note(_ refusal: QuotaRefusal, _ logger: Logger) {
        let now = MonotonicClock.now
        guard let limit = Self.limit(refusal) else {
            return
        }
        refusalCounts.counter([limit.prefix]).increment()
        let isLogged = state.withLock { state in
            state.refusals.removeAll { now.since($0.time) >= Self.refusalMilliseconds }
            let index = state.refusals.firstIndex {
                $0.latest.account.prefix == refusal.account.prefix
            }
            guard let index else {
                guard state.refusals.count < Self.refusingPrefixesMax else { return false }
                state.refusals.append(Refusals(latest: refusal, time: now, loggedAt: now))
                return true
            }
            let loggedAt = state.refusals[index].loggedAt
            let isDue = now.since(loggedAt) >= Self.refusalMilliseconds
            state.refusals[index] = Refusals(
                latest: refusal, time: now, loggedAt: isDue ? now : loggedAt)
            return isDue
        }
        guard isLogged else { return }
        logger.warning(
            "a prefix has reached its quota: writes to it are refused",
            metadata: [
                "prefix": "\(limit.prefix)", "rule": "\(limit.rule)",
                "resource": "\(limit.resource)",
                "used": "\(limit.used)", "limit": "\(limit.limit)",
                "requested": "\(limit.requested)",
            ])
    }

    private static func limit(_ refusal: QuotaRefusal) -> QuotaReport.Limit? {
        var limit = limit(refusal.resource, refusal.rule, refusal.account)
        limit?.requested = refusal.requested
        return limit
    }

    private static func limit(_ resource: QuotaResource, _ rule: QuotaRule, _ account: QuotaAccount)
        -> QuotaReport.Limit?
    {
        rule.usage(of: resource, in: account).map { used, limit in
            .with {
                $0.prefix = account.prefix.readableText
                $0.rule = rule.scopeText
                $0.resource = resource.rawValue
                $0.used = used
                $0.limit = limit
            }
        }
    }
}
