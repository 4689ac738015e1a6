// World+Quotas.swift: checks that the usage of the quota rules is exact, and that counting finishes.
// Belongs here: reading a member's usage and comparing it with the model. Never here: the model (QuotaModel.swift),
// changing rules (QuotaOperator.swift), refused writes (RefusalChecker.swift).

@testable import Etcd
@testable import Member
@testable import Storage

extension World {
    /// More than any rule of a world has, so that all accounts are listed.
    private static let quotaAccountsMax = 100
    /// The time allowed for counting each revision; the smallest steps count four changes and then commit.
    private static let countingMicrosecondsPerRevision: UInt64 = .milliseconds(20)

    /// Compares the usage in a member's published state with the model; returns whether every rule is counted.
    @discardableResult
    func checkQuotaUsage(on node: SimulatedNode) -> Bool {
        guard let process = node.process, process.store.pages.committedState.pageCount > 0 else {
            return false
        }
        do throws(StorageError) {
            let (usage, hasCounts) = try process.quotaUsage(accountsMax: Self.quotaAccountsMax)
            if !usage.isEmpty, !hasCounts { marks.reach(.quotaCountsInvalidated) }
            let counted = usage.filter { !$0.isCounting }
            if !counted.isEmpty {
                let model = try process.quotaModel()
                for listed in counted { compare(listed, with: model, on: node) }
            }
            return counted.count == usage.count
        } catch {
            if node.disk.isHealthy {
                fail("quota usage", "the quota usage of \(node.name) cannot be read: \(error)")
            }
            return false
        }
    }

    private func compare(_ usage: QuotaUsage, with model: QuotaModel, on node: SimulatedNode) {
        let prefix = usage.rule.prefix.array
        let isPerChild = usage.rule.isPerChild
        let expected = model.accounts(under: prefix, isPerChild: isPerChild)
        let used = usage.accounts.filter { $0.bytes != 0 || $0.keys != 0 || $0.currentBytes != 0 }
        let listed = used.sorted { $0.prefix < $1.prefix }
            .map {
                QuotaModel.Account(
                    prefix: $0.prefix.array, bytes: $0.bytes, keys: $0.keys,
                    currentBytes: $0.currentBytes)
            }
        if !expected.isEmpty { marks.reach(.quotaUsageCompared) }
        guard listed != expected else { return }
        fail(
            "quota usage",
            "\(node.name) lists \(listed) for the rule on \(isPerChild ? "each child of " : "")"
                + "\(String(decoding: prefix, as: UTF8.self)), but stores \(expected)")
    }

    /// Upgrades the members that predate quota rules, and waits until the leader has counted every rule.
    func awaitQuotaCounts() {
        guard setup.quotaRules != nil else { return }
        #if SIMULATION
            for node in nodes where node.process?.settings.executor.predatesQuotaRules == true {
                end(node, .stopped)
                start(node)
            }
        #endif
        let time =
            setup.livenessMicroseconds
            + UInt64(clients.newestRevision) * Self.countingMicrosecondsPerRevision
        let deadline = now.after(microseconds: time)
        while failure == nil, now < deadline {
            run(until: now.after(microseconds: .seconds(1)))
            if !clients.isBusy, let leader = clients.operators.leader, checkQuotaUsage(on: leader) {
                return
            }
        }
        fail(
            "quota counting",
            "\(time / 1_000_000) s after all faults were healed, no leader has counted every quota rule"
        )
    }
}

extension MemberProcess {
    /// The published usage as the server lists it, and whether the state's header vouches for the stored counts.
    fileprivate func quotaUsage(accountsMax: Int) throws(StorageError) -> ([QuotaUsage], Bool) {
        try LoopStore(pages: store.pages) { _ in }.read { (reader, view) throws(StorageError) in
            let usage = try QuotaUsage.list(
                on: reader.connection, in: view, accountsMax: accountsMax, isStoreFilling: false)
            return (usage, view.hasQuotaCounts)
        }
    }

    /// Reads the published state as watches and lists do, with decoded values.
    fileprivate func quotaModel() throws(StorageError) -> QuotaModel {
        var model = QuotaModel()
        model.liveKeys = try liveKeys().live.map { ($0.item.key, $0.item.value.count) }
        try LoopStore(pages: store.pages) { _ in }.read { (reader, _) throws(StorageError) in
            let cursor = try ChangeCursor(reader: reader, from: PackedRevision(rawValue: 0))
            defer { cursor.close() }
            while try cursor.next() {
                model.changes.append((key: Array(cursor.key), valueBytes: try cursor.value().count))
            }
        }
        return model
    }
}
