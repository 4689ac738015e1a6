// InvariantTests.swift: logs that contradict each other are noticed before anything of it is committed.
// Belongs here: rules over several logs, and what a disk excuses. Elsewhere: those that planted bugs break
// (Simulation/Ledger.md).

import Raft
import Storage
import Testing

@testable import Member
@testable import Settings
@testable import Simulation

@Suite("invariants")
struct InvariantTests {
    private func entry(_ index: Int, _ term: UInt64, _ content: UInt8 = 0) -> Entry {
        Entry(
            id: EntryID(term: Term(term), index: LogIndex(UInt64(index))), kind: .normal,
            payload: [content])
    }

    /// A member with entries of these terms in its log, none of them committed.
    private func log(_ terms: [UInt64]) -> RaftNode {
        var restored = Restored(voters: [MemberID(1), MemberID(2), MemberID(3)])
        restored.hardState = HardState(term: Term(9), vote: nil, commit: .zero)
        restored.entries = terms.enumerated().map { entry($0.offset + 1, $0.element) }
        return RaftNode(
            configuration: Raft.Configuration(id: MemberID(1), seed: 1), restoring: restored)
    }

    @Test("log matching: an entry that follows different ones in two logs is found, others are not")
    func matching() {
        var known = KnownEntries()
        for terms: [UInt64] in [[1, 1, 3], [1, 2], [1, 1, 3, 3], [4]] {
            let found = known.record(log(terms), after: .zero)
            #expect(found == nil)
        }
        let found = known.record(log([1, 2, 3]), after: .zero)
        #expect(found == entry(3, 3).id)
        let unseen = known.record(log([1, 2, 3]), after: LogIndex(3))
        #expect(unseen == nil)
    }

    @Test("log matching: an entry that has changed is found")
    func content() {
        var known = KnownEntries()
        _ = known.record(log([1]), after: .zero)
        for (content, isSame) in [(UInt8(0), true), (1, false)] {
            let other = entry(1, 1, content)
            #expect(known.isUnchanged(other, hash: Invariants.hash(other)) == isSame)
        }
        let unknown = entry(1, 2)
        #expect(known.isUnchanged(unknown, hash: 0))
    }

    @Test("log matching: a follower with an entry that its leader never made ends the run")
    func forged() throws {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        let leader = try #require(world.clients.operators.leader?.process)
        let other = try #require(world.nodes.first { $0 !== leader.node })
        let follower = try #require(other.process)
        let core = leader.replica.node
        let made = entry(Int(core.last.index.rawValue) + 1, core.term.rawValue)
        let message = Message(
            from: core.id, to: follower.node.identity.member, term: core.term,
            body: .append(previous: core.last, entries: [made], commit: core.commit))
        follower.add(message, stamp: leader.status.stamp, byteCount: 100)
        world.run(until: Moment(microseconds: .seconds(11)))
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        let put = Put([1], [2])
        world.clients.run(
            ClientGroup.prober, leader.node.machine, .put(put), timeout: .seconds(5)
        ) { _ in }
        world.run(until: Moment(microseconds: .seconds(20)))
        #expect(world.failure?.rule == "log matching")
    }

    @Test("sound disk: who stops for an error, or finds damage, needs a disk that was at fault")
    func soundDisk() throws {
        let corruption = StorageError.corruptPage(page: 2, reason: "nobody knows")
        for isAtFault in [false, true] {
            for news in [
                ReplicaNotification.logFailed(.busy(what: "nothing")), .corrupt(corruption),
            ] {
                let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
                defer { world.release() }
                world.bootstrap()
                world.run(until: Moment(microseconds: .seconds(10)))
                let node = world.nodes[0]
                #expect(node.disk.isHealthy)
                if isAtFault { node.disk.faults.writeErrors = 1 }
                node.disk.faults = DiskFaults()
                let process = try #require(node.process)
                process.add(news)
                world.run(until: Moment(microseconds: .seconds(11)))
                #expect(world.failure?.rule == (isAtFault ? nil : "sound disk"))
            }
        }
    }

    @Test("open: a store that does not open is excused by what is wrong with its disk now")
    func opening() {
        let world = World(setup: WorldSetup(seed: 1), keepsLines: false)
        defer { world.release() }
        let disk = SimulatedDisk(random: RandomStream(seed: 1, .disk), counter: FaultCounter())
        let errors: [StorageError] = [
            .disk(.full(path: "log")), .disk(.failed(path: "db", operation: "read", code: 5)),
            .disk(.failed(path: "db", operation: "fdatasync", code: 5)),
            .corrupt(file: "db.meta", offset: 0, reason: "it stands at 1"),
        ]
        func excused(hasData: Bool = true) -> [Bool] {
            errors.map { world.isExplained($0, by: disk, hasData: hasData) }
        }
        #expect(excused() == [false, false, false, false])
        disk.faults.capacityBytes = 0
        #expect(excused() == [false, false, false, false])
        #expect(excused(hasData: false) == [true, false, false, false])
        disk.faults = DiskFaults()
        disk.faults.syncErrors = 1
        #expect(excused() == [false, false, true, false])
        disk.faults.readErrors = 1
        #expect(excused() == [false, true, true, true])
    }

    /// Only the replica's own check sees it at once: the entry may be committed a moment later.
    @Test("answers: a member that answers a batch together with the one before it is stopped")
    func answeredWithFormer() async {
        let result = await #expect(
            processExitsWith: .failure, observing: [\.standardErrorContent]
        ) {
            PlantedBug.plant(PlantedBug.all.first { $0.name == "answeredWithFormer" })
            let scenario = try ScenarioFiles.short("kv")
            for seed in UInt64(1)...20 { _ = SimulationRun.world(scenario, seed: seed) }
        }
        let text = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(text.contains("a response depends on entry"), "\(text.suffix(300))")
    }
}
