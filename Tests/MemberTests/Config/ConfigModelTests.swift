// ConfigModelTests.swift: the rules of the cluster settings, under seeded orders of requests, responses and restores.
// Belongs here: what must always hold. Never here: files and processes (test_config.py).

import Glibc
import Raft
import Testing

@testable import Etcd
@testable import Member

private struct Violation: Error {
    let text: String
}

private struct ConfigModel {
    private var random: SeededGenerator
    private var record = ConfigRecord.with { $0.timeline = 1 }
    private var members: [UInt64] = [1, 2, 3]
    /// Every request so far; any of them may arrive late, or again.
    private var requests: [ConfigRequest] = []
    private var acceptances: [UInt64: Set<UInt64>] = [:]
    private var isEncrypted = false
    private var counter: UInt64 = 10
    private(set) var unanimousCommits = 0

    init(seed: UInt64) { random = SeededGenerator(seed: seed) }

    private mutating func below(_ bound: Int) -> Int { Int(random.next(below: UInt64(bound))) }

    mutating func step() throws {
        counter += 1
        let proposal = record.proposal.id
        switch below(20) {
        case 0...2: try send(.propose, change())
        case 3...10 where proposal != 0:
            let response = ConfigChange.Response(
                member: members[below(members.count)], refusal: below(8) == 0 ? "no" : "")
            try send(
                .respond,
                .with {
                    $0.id = proposal
                    $0.responses = [response]
                })
        case 11...14 where proposal != 0: try send(.commit, .with { $0.id = proposal })
        case 15...17 where !requests.isEmpty: try deliver(requests[below(requests.count)])
        case 18: members = members.suffix(below(2) + 2) + [counter]
        case 19:
            record = record.inheritedBy(counter)
            guard record.backup.values.isEmpty else {
                throw Violation(text: "a copy writes to the original's place")
            }
        default: break
        }
        guard record.requiresKey == isEncrypted else {
            throw Violation(text: "encryption changed unasked")
        }
    }

    private mutating func change() -> ConfigChange {
        var change = ConfigChange.with {
            $0.id = counter
            $0.generation = record.generation
            $0.values = record.values
            $0.backup = record.backup
        }
        switch below(4) {
        case 0:
            change.values[.quota] = SettingValue(
                name: ClusterSetting.quota.rawValue, text: "\(counter)")
        case 1:
            change.backup.values[.bucket] = SettingValue(
                name: ClusterSetting.bucket.rawValue, text: "\(counter)")
        case 2:
            change.backup.key = "age\(counter)"
            change.isAutomatic = below(2) == 0
        default: change.backup.key = BackupConfig.noKey
        }
        return change
    }

    private mutating func send(_ action: ConfigRequest.Action, _ change: ConfigChange) throws {
        let request = ConfigRequest.with {
            $0.action = action
            $0.change = change
            $0.isVerified = true
        }
        requests.append(request)
        if below(4) > 0 { try deliver(request) }
    }

    private mutating func deliver(_ request: ConfigRequest) throws {
        let before = record
        let id = request.change.id
        for response in request.change.responses where response.refusal.isEmpty {
            acceptances[id, default: []].insert(response.member)
        }
        if record.apply(request, members: members) != nil, record != before {
            throw Violation(text: "a refused request changed the record")
        }
        guard record.generation != before.generation else { return }
        let change = requests.first { $0.action == .propose && $0.change.id == id }?.change
        guard change?.generation == before.generation else {
            throw Violation(text: "a change was lost")
        }
        let bucket = record.backup.values[.bucket]
        if record.backup.key != before.backup.key
            || bucket != nil && bucket != before.backup.values[.bucket]
        {
            guard acceptances[id]?.isSuperset(of: members) == true else {
                throw Violation(text: "a member has not accepted the key or the bucket")
            }
            unanimousCommits += 1
        }
        if !record.backup.key.isEmpty { isEncrypted = record.backup.hasKey }
    }
}

@Suite struct ConfigModelTests {
    @discardableResult
    private static func run(seed: UInt64) throws -> Int {
        var model = ConfigModel(seed: seed)
        for _ in 0..<300 { try model.step() }
        return model.unanimousCommits
    }

    @Test("settings: no order of requests loses a change, skips a member, or lets a copy write")
    func seeds() throws {
        #expect(try (UInt64(1)...100).map(Self.run).reduce(0, +) > 50)
    }

    @Test(
        "settings: a restored cluster takes a copy of the backup settings only if that is newer, and once"
    )
    func copies() {
        func values(_ text: String) -> [SettingValue] {
            [SettingValue(name: ClusterSetting.bucket.rawValue, text: text)]
        }
        let restored = ConfigRecord.with {
            $0.timeline = 2
            $0.generation = 5
            $0.ancestors = [UInt64(1).idText]
            $0.backup.values = values("own")
        }.inheritedBy(3)
        let cases: [(timeline: UInt64, generation: UInt64, isNewer: Bool)] = [
            (0, 0, false), (1, 9, false), (2, 5, false), (2, 6, true), (3, 9, false), (4, 1, true),
        ]
        for (timeline, generation, isNewer) in cases {
            let copy = SettingsCopy(
                values: values("copy"), timeline: timeline, generation: generation)
            let record = restored.inheriting(copy)
            #expect(record.inherited.values == values(isNewer ? "copy" : "own"))
            #expect(record.backup == .empty && record.inheriting(copy) == record)
            #expect(!isNewer || record.ancestors.contains(timeline.idText))
        }
        let copy = SettingsCopy(values: values("copy"), timeline: 2)
        let bootstrapped = ConfigRecord.with { $0.timeline = 3 }.inheriting(copy)
        #expect(bootstrapped.inherited.values == copy.values && bootstrapped.ancestors.isEmpty)
        #expect(bootstrapped.inheriting(copy) == bootstrapped)
    }

    #if SIMULATION
        @Test(
            "settings: the model finds each planted bug",
            .enabled(if: getenv("MARTLET_PLANT") != nil, "a planted bug affects the whole process"))
        func plantedBugs() {
            defer { ConfigBug.planted = nil }
            for bug in ConfigBug.allCases {
                ConfigBug.planted = bug
                #expect(throws: Violation.self, "\(bug)") {
                    for seed in UInt64(1)...100 { try Self.run(seed: seed) }
                }
            }
        }
    #endif
}
