// QuotaLedgerTests.swift: the counts of quota rules at sizes that the simulator's worlds do not reach.
// Belongs here: many rules, many children, and the cost of a step. Never here: faults (the simulator), what clients and
// operators see (test_quota.py).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct QuotaLedgerTests {
    private let rig: ExecutorRig
    private var ledger: QuotaLedger { rig.executor.quotas }

    init() throws { rig = try ExecutorRig() }

    private func rule(_ prefix: Bytes, perChild: Bool = false) -> QuotaRule {
        .with {
            $0.prefix = prefix
            $0.isPerChild = perChild
            $0.keysMax = 100_000
        }
    }

    private func put(_ key: String) throws {
        try rig.run(.put(.with { $0.key = Bytes(key) }))
    }

    /// Runs the background work to its end, and returns the number of steps.
    @discardableResult
    private func finish(between: () throws -> Void = {}) throws -> Int {
        var steps = 0
        while ledger.hasWork {
            try ledger.step(limit: 100, pageLoadsMax: .max / 2)
            try ledger.endBatch()
            try between()
            steps += 1
        }
        return steps
    }

    private func stored(_ sum: String) throws -> Int64? {
        try rig.connection.integer("SELECT \(sum) FROM quota_usage")
    }

    @Test("the lookup finds exactly the rules that cover a key, however they nest")
    func lookup() throws {
        var random = SeededGenerator(seed: 1)
        func word() -> Bytes {
            let letters: [UInt8] = [0, 47, 255]
            return Bytes((0...random.next() % 5).map { _ in letters[Int(random.next() % 3)] })
        }
        for _ in 0..<60 { try ledger.set(rule(word(), perChild: random.next() % 2 == 0)) }
        for _ in 0..<500 {
            let key = word()
            let first = key.withUnsafeBytes(ledger.accounts.innermostRule)
            let found = first.map { sequence(first: $0, next: \.outer).map(\.id) } ?? []
            let covering = ledger.accounts.rules.filter {
                key.array.starts(with: $0.limits.prefix.array)
            }
            #expect(found.sorted() == covering.map(\.id).sorted())
        }
    }

    @Test(
        "a rule with more children than the cache holds is counted and removed in steps, beside writes"
    )
    func manyChildren() throws {
        for number in 0..<5000 { try put("/t/\(number)/key") }
        try ledger.set(rule("/t/", perChild: true))
        var added = 0
        let steps = try finish {
            added += 1
            try put("/t/7/\(added)")
            #expect(ledger.accounts.cachedCount <= 1024)
        }
        #expect(steps >= 50)
        let fullest = try #require(try ledger.fullest(1).first?.accounts.first)
        #expect(fullest.prefix == "/t/7/" && fullest.keys == added + 1)

        try rig.run(
            .deleteRange(
                .with {
                    $0.key = "/t/"
                    $0.rangeEnd = "/t0"
                }))
        #expect(ledger.accounts.cachedCount <= 1024)
        try ledger.endBatch()
        #expect(try stored("sum(keys)") == 0)
        #expect(
            try stored("sum(bytes)")
                == rig.connection.integer("SELECT sum(3 * length(key) + 64) FROM log"))

        try ledger.remove(rule("/t/", perChild: true))
        #expect(try finish() >= 50)
        #expect(try stored("count(*)") == 0)
        #expect(
            try rig.connection.integer("SELECT count(*) FROM meta WHERE name LIKE 'quota%'") == 0)
    }

    @Test("writes that are faster than the count neither prolong it nor get past the limit")
    func runawayDuringCount() throws {
        for number in 0..<1000 { try put("/t/old/\(number)") }
        try ledger.set(
            .with {
                $0.prefix = "/t/"
                $0.bytesMax = 100_000
            })
        var sent = 0
        var refused = 0
        let steps = try finish {
            for _ in 0..<1000 {
                sent += 1
                let refusal = rig.refusal(.put(.with { $0.key = Bytes("/t/new/\(sent)") }))
                if refusal == .refused(.noSpace) { refused += 1 }
            }
        }
        #expect(steps == 3 && sent - refused < 1000)
        #expect(try ledger.fullest(1).first?.accounts.first?.keys == Int64(1000 + sent - refused))
    }

    @Test("a few puts change no stored count, and a new ledger still has them")
    func unstoredChanges() throws {
        try ledger.set(rule("/t/"))
        try put("/t/first")
        try finish()
        for number in 0..<10 { try put("/t/\(number)") }
        try ledger.endBatch()
        #expect(try stored("keys") == 1)
        let next = try QuotaLedger(connection: rig.connection, isTrusted: true)
        #expect(try next.fullest(1) == ledger.fullest(1))
        #expect(try next.fullest(1).first?.accounts.first?.keys == 11)
        #expect(
            try QuotaLedger(connection: rig.connection, isTrusted: false).fullest(1).first?
                .isCounting == true)
    }

    @Test(
        "compacted history refuses nothing while its rows wait for removal, but newer history does")
    func compactedHistory() throws {
        // Each version counts as 100 bytes.
        let update = PutRequest.with { $0.key = "/t/123456789" }
        func acceptedUpdates() -> Int { (0..<100).count { _ in rig.refusal(.put(update)) == nil } }
        try ledger.set(
            .with {
                $0.prefix = "/t/"
                $0.bytesMax = 2000
            })
        try finish()
        #expect(acceptedUpdates() == 25)
        for _ in 0..<2 {
            try rig.executor.beginCompaction(at: rig.executor.keys.revision)
            #expect(acceptedUpdates() == 24)
        }
        while try rig.executor.compactor.step(limit: 5, willRemove: ledger.removalObserver) {
            #expect(acceptedUpdates() == 0)
        }
        #expect(try ledger.fullest(1).first?.accounts.first?.bytes == 2500)
    }

    @Test("counts that 0.10.0 has stored can be listed, but a leader counts again")
    func countsWithoutCurrentBytes() throws {
        try put("/t/a")
        try ledger.set(rule("/t/"))
        try finish()
        var progress: QuotaProgress = try rig.executor.meta.message(.quotaProgress)
        progress.hasCurrentBytes = false
        try rig.executor.meta.set(.quotaProgress, to: progress.encoded())
        for isReader in [true, false] {
            let next = try QuotaLedger(
                connection: rig.connection, isTrusted: true, isReader: isReader)
            #expect(try next.fullest(1).first?.isCounting == !isReader)
        }
    }

    @Test("the leader refuses a rule that no key fits, but a stored one stays valid")
    func tinyRule() throws {
        let tiny = QuotaRule.with {
            $0.prefix = "/t/"
            $0.bytesMax = 72
        }
        let request = QuotaRequest.with {
            $0.action = .set
            $0.rule = tiny
        }
        let response = try QuotaResponse(decoding: rig.run(.control(.quota(request))))
        #expect(response.refusal.hasPrefix("no key fits") && !ledger.hasRules && tiny.fault == nil)
    }

    @Test("a rule beyond the maximum is refused, but an existing one can be changed")
    func ruleCount() throws {
        func set(_ number: Int) throws -> String {
            let request = QuotaRequest.with {
                $0.action = .set
                $0.rule = rule(Bytes("/\(number)/"))
            }
            return try QuotaResponse(decoding: rig.run(.control(.quota(request)))).refusal
        }
        for number in 0..<QuotaRule.countMax { try ledger.set(rule(Bytes("/\(number)/"))) }
        #expect(try set(QuotaRule.countMax) == "there are already 256 rules")
        #expect(try set(0).isEmpty)
    }
}
