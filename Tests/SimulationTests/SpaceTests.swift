// SpaceTests.swift: quotas, compactions, backups and long lists: what of them happens, and what would be noticed.
// Belongs here: what a store holds and hands out as a whole. Never here: full disks (FaultTests.swift).

import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Simulation

@Suite("space")
struct SpaceTests {
    /// A cluster of three that has a leader, and of which no client asks anything.
    private func quiet() -> World {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        return world
    }

    @Test("quota: it is used up, and once operators have raised it everything can be written")
    func quota() throws {
        let scenario = try ScenarioParser.parse(
            """
            duration 8s
            store quota=120k
            workload kv clients=4 keys=40 put=100 get=0 txn=0 delete=0 think=5ms size=1500
            fault move every 500ms..2s
            """, file: "quota.txt")
        for seed in UInt64(1)...2 {
            let world = SimulationRun.world(scenario, seed: seed)
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
            #expect(world.marks.counts[Mark.quotaUsedUp.rawValue] > 0)
            #expect(world.quotaBytes == world.setup.raisedQuotaBytes)
        }
        let raised = (UInt64(1)...40).filter {
            Swarm.setup(scenario, seed: $0).raisedQuotaBytes != nil
        }
        #expect((5...35).contains(raised.count))
    }

    @Test("compaction: leaders compact by themselves, and clients wait until rows are gone")
    func compactions() throws {
        let scenario = try ScenarioParser.parse(
            """
            duration 10s
            store history=500ms
            workload kv clients=2 keys=4
            workload compact every=1s behind=10 physical=100
            """, file: "compaction.txt")
        for isOwn in [false, true] {
            // Half of the seeds keep all of the history.
            let seed = try #require(
                (UInt64(1)...40).first {
                    (Swarm.setup(scenario, seed: $0).historyMilliseconds != nil) == isOwn
                })
            let world = SimulationRun.world(scenario, seed: seed)
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
            #expect((world.marks.counts[Mark.compactedByItself.rawValue] > 0) == isOwn)
            #expect(world.marks.counts[Mark.rowsAwaited.rawValue] > 0)
        }
    }

    @Test("values: stale bases are cleaned up on schedule and on request")
    func cleanup() throws {
        let scenario = try ScenarioParser.parse(
            """
            duration 6s
            workload kv clients=2 keys=6 put=100 think=50ms size=600
            workload compact every=100ms behind=10 rewrite=50
            """, file: "cleanup.txt")
        let marks = Marks()
        for seed in UInt64(1)...4 {
            let world = SimulationRun.world(scenario, seed: seed)
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
            marks.add(world.marks)
        }
        let reached = marks.named.filter { $0.count > 0 }.map(\.name)
        #expect(
            reached.contains("scheduledCleanupDone") && reached.contains("requestedCleanupDone"))
    }

    @Test("large: lists come in parts, and backups are taken meanwhile")
    func parts() throws {
        let scenario = try ScenarioParser.parse(
            """
            duration 3s
            workload kv clients=4 keys=150 put=100 get=0 txn=0 delete=0 think=5ms size=20k
            workload backup every=200ms
            """, file: "large.txt")
        let world = SimulationRun.world(scenario, seed: 1)
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        #expect(world.marks.counts[Mark.answerInParts.rawValue] > 0)
        #expect(world.marks.counts[Mark.backupTaken.rawValue] > 0)
    }

    @Test("backup: pages as they were at one time are a state that the store had, others are not")
    func backups() throws {
        let world = quiet()
        defer { world.release() }
        let store = try #require(world.nodes[0].process).store
        let reader = try store.pages.openSnapshot()
        var pages: [UInt8] = []
        while try reader.read(pages: 8, into: &pages) > 0 {}
        let digest = SHA256()
        digest.update(pages)
        let checksum = digest.finish()
        for isChanged in [false, true] {
            if isChanged { pages[5000] ^= 1 }
            var backup = BackupChecksum()
            backup.add(pages)
            #expect(!backup.isComplete)
            backup.add(checksum)
            #expect(backup.isComplete != isChanged)
            #expect(Int(backup.pageCount) * PageLimits.pageBytes == pages.count)
            #expect(world.invariants.hadState(at: backup.databaseHash) != isChanged)
        }
    }

    /// Sends two parts of an answer of four bytes on a call, and ends it.
    private func response(
        _ parts: [[UInt8]], ending status: EtcdError? = nil
    ) -> (message: [UInt8]?, failure: Failure?) {
        let world = quiet()
        defer { world.release() }
        var message: [UInt8]?
        let call = world.clients.call(
            0, .range, [], onMessage: { message = $0 }, onEnd: { _ in })
        call.beginMessage(length: 4)
        for part in parts { call.sendPart(part) }
        #expect(call.bufferedBytes == parts.reduce(0) { $0 + $1.count })
        call.finish(status?.status ?? .ok)
        world.run(until: world.now.after(microseconds: .seconds(1)))
        // Nothing happens after a failure.
        #expect(call.bufferedBytes == 0 || world.failure != nil)
        return (message, world.failure)
    }

    @Test("parts: a message is there with its last part; one that ends before needs a reason")
    func wholeMessage() {
        let whole = response([[1, 2, 3], [4]])
        #expect(whole.message == [1, 2, 3, 4] && whole.failure == nil)
        let short = response([[1, 2], [3]])
        #expect(short.message == nil && short.failure?.rule == "whole message")
        let broken = response([[1, 2], [3]], ending: .compacted)
        #expect(broken.message == nil && broken.failure == nil)
    }
}
