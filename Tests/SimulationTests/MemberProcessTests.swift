// MemberProcessTests.swift: processes live by the speed of their disks, and by the release that they are of.
// Belongs here: one process, or one after the other. Never here: what faults do to a cluster (FaultTests.swift).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import Simulation

@Suite("member process")
struct MemberProcessTests {
    /// A cluster that was just founded, and of which no client asks anything.
    private func bootstrapped(_ text: String) throws -> World {
        let scenario = try ScenarioParser.parse(text + "\nworkload kv", file: "process.txt")
        let world = World(setup: Swarm.setup(scenario, seed: 1), keepsLines: false)
        world.bootstrap()
        return world
    }

    @Test("slow disk: a checkpoint waits for it, as the log does")
    func slowCheckpoint() throws {
        let world = try bootstrapped("members 1")
        defer { world.release() }
        let node = world.nodes[0]
        node.disk.faults.syncMicroseconds = .seconds(1)
        let isWriting = { node.process?.checkpoints.isWritingFile ?? false }
        world.run(until: Moment(microseconds: .seconds(1000)), unless: isWriting)
        #expect(isWriting())
        let began = world.now
        world.run(until: began.after(microseconds: .seconds(1000))) { !isWriting() }
        // For pages, for checksums and for what names them: each time a quarter of a second at least.
        #expect(world.now.since(began) >= .milliseconds(750))
    }

    /// How long a member that starts with nothing in memory takes until it has done a write.
    private func timeToWrite(readMicroseconds: UInt64) throws -> UInt64 {
        let world = try bootstrapped("members 1")
        defer { world.release() }
        world.run(until: Moment(microseconds: .seconds(10)))
        let node = world.nodes[0]
        world.end(node, .stopped)
        world.start(node)
        node.disk.faults.readMicroseconds = readMicroseconds
        let began = world.now
        var isDone = false
        world.writeUntilSuccess([0]) { isDone = true }
        world.run(until: began.after(microseconds: .seconds(100))) { isDone }
        #expect(isDone)
        return world.now.since(began)
    }

    @Test("slow disk: what a turn of the replica reads holds up the next one")
    func slowReads() throws {
        let fast = try timeToWrite(readMicroseconds: 0)
        let slow = try timeToWrite(readMicroseconds: .seconds(1))
        // Clients that are refused ask again after 200 ms.
        #expect(slow >= fast + .milliseconds(250))
    }

    @Test("power: one that goes again while a process starts takes nothing that was saved")
    func powerAtStart() throws {
        let world = try bootstrapped("members 1")
        defer { world.release() }
        world.run(until: Moment(microseconds: .seconds(10)))
        let node = world.nodes[0]
        for operations in 0..<9 {
            let saved = try #require(node.process).store.log.lastIndex
            world.end(node, .powerLost(.some))
            node.disk.operationsLeft = operations
            world.start(node)
            // It comes back within 100 ms, if need be several times.
            world.run(until: world.now.after(microseconds: .seconds(5)))
            #expect(world.failure == nil, "\(world.failure?.text ?? "")")
            let process = try #require(node.process)
            #expect(process.store.log.lastIndex >= saved)
        }
        // Now and then the dice let the power go later, or not at all.
        #expect(world.marks.counts[Mark.startCutShort.rawValue] > 2)
    }

    /// A cluster without clients, in which each member looks at its files every five seconds.
    private func quiet(members: Int) -> World {
        var setup = WorldSetup(seed: 1)
        setup.members = members
        setup.checkpointPollMicroseconds = .seconds(5)
        setup.pollsPerCheckpoint = 1
        setup.scrubbedPages = 1000
        let world = World(setup: setup, keepsLines: false)
        world.bootstrap()
        return world
    }

    @Test("scrub: a bad page that memory still has is written anew, and no other member is asked")
    func mendFromMemory() throws {
        let world = quiet(members: 3)
        defer { world.release() }
        world.run(until: Moment(microseconds: .seconds(20)))
        let node = world.nodes[0]
        node.disk.flipBit(inPage: 2)
        #expect(node.disk.corruptPages == [2])
        world.run(until: Moment(microseconds: .seconds(30)))
        #expect(node.disk.corruptPages.isEmpty)
        #expect(world.marks.counts[Mark.scrubFoundDamage.rawValue] == 1)
        #expect(world.marks.counts[Mark.damageFound.rawValue] == 0)
    }

    @Test("full disk: a checkpoint that found no space is begun again once there is some")
    func fullDisk() throws {
        let world = quiet(members: 1)
        defer { world.release() }
        // The log has its segments by then, and the database file is empty yet.
        world.run(until: Moment(microseconds: .seconds(4)))
        let node = world.nodes[0]
        let store = try #require(node.process).store
        node.disk.faults.capacityBytes = node.disk.usedBytes
        world.run(until: Moment(microseconds: .seconds(40)))
        // Each attempt would take some of the log's last space for its intent.
        let saved = store.log.savedThrough
        #expect(saved > LogTicket(0))
        world.run(until: Moment(microseconds: .seconds(80)))
        #expect(store.log.savedThrough == saved)
        #expect(store.pages.checkpointState.index == 0)
        node.disk.faults = DiskFaults()
        world.run(until: Moment(microseconds: .seconds(100)))
        #expect(store.pages.checkpointState.index > 0)
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
    }

    #if SIMULATION
        /// Whether the store of a machine has all tables of this release.
        private func isCurrent(_ node: SimulatedNode) throws -> Bool {
            let pages = try #require(node.process).store.pages
            return try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                try Schema.isCurrent(on: reader.connection)
            }
        }

        @Test(
            "upgrade: the store gets the table of revision times once members of this release lead")
        func upgrade() throws {
            let world = try bootstrapped("members 3\nupgrade 100%")
            defer { world.release() }
            world.run(until: Moment(microseconds: .seconds(20)))
            for node in world.nodes { #expect(try !isCurrent(node)) }
            for node in world.nodes {
                world.end(node, .stopped)
                world.start(node)
                world.run(until: world.now.after(microseconds: .seconds(20)))
                #expect(node.process?.number == 2)
            }
            #expect(world.failure == nil, "\(world.failure?.text ?? "")")
            for node in world.nodes { #expect(try isCurrent(node)) }
        }
    #endif
}
