// CheckpointCrashTests.swift: the power goes at every single operation of a checkpoint, and redo
// mends it.
// Belongs here: crash points and what survives them. Never here: faults that are no crashes.
// The log is kept beside the disk: that it survives is the business of WAL/'s tests.

import Glibc
import SimulationDisk
import Testing

@testable import Storage

@Suite struct CheckpointCrashTests {
    /// A store whose second checkpoint shrinks, grows and rewrites; nothing of it written yet.
    private func prepared() throws -> PageRig {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<30 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(1500))") }
        guard try rig.checkpoint() else { return rig }
        try rig.commit("DELETE FROM t WHERE a >= 12")
        try rig.commit("PRAGMA incremental_vacuum")
        for row in 0..<12 {
            try rig.commit("UPDATE t SET b = zeroblob(1500 - \(row * 7)) WHERE a = \(row)")
        }
        try rig.commit("INSERT INTO t VALUES(100, 'last')")
        return rig
    }

    @Test(
        "checkpoint: after a crash at any operation redo leads to the committed state",
        arguments: [
            Survival.nothing, .everything, .evens, .odds, .random(seed: 3), .random(seed: 4),
        ])
    func everyOperation(survival: Survival) throws {
        var crashPoint = 0
        var isFinished = false
        while !isFinished {
            // Given a store that crashes after so many operations of its checkpoint
            let rig = try prepared()
            rig.disk.crash(afterOperation: rig.disk.operations.count + crashPoint)
            do {
                _ = try rig.checkpoint(pagesPerStep: 3)
                isFinished = !rig.disk.isCrashed
            } catch {
                #expect(rig.disk.isCrashed)
            }
            let wanted = rig.store.committedState
            // When what survived is opened, and the log redone
            let disk = rig.disk.afterCrash(survival)
            let store = try PageRig.recover(disk, log: rig.log, intent: rig.intent)
            // Then it is all there, and can be folded in
            #expect(store.committedState == wanted)
            try expectHealthy(store, disk)
            crashPoint += 1
        }
        #expect(crashPoint > 6)
    }

    private func expectHealthy(_ store: PageStore, _ disk: SimulatedDisk) throws {
        let reader = try store.openReader()
        #expect(try reader.connection.integer("SELECT count(*) FROM t") == 13)
        let sum = try reader.connection.integer("SELECT sum(length(b)) FROM t")
        let expected: Int64 = 12 * 1500 - 7 * 66 + 4
        #expect(sum == expected)
        #expect(try store.integrity() == "ok")
        if let checkpoint = try store.beginCheckpoint() {
            checkpoint.intentIsDurable()
            while try !checkpoint.step(pages: 100) {}
        }
        #expect(disk.contents("data/db") == (try store.image()))
    }

    /// Changes a recovered store, and begins the checkpoint that would fold the change in.
    private func nextCheckpoint(
        _ store: PageStore, after rig: PageRig,
        _ change: String = "UPDATE t SET b = 'changed' WHERE a = 100"
    ) throws -> (payload: [UInt8], checkpoint: Checkpoint) {
        let writer = try store.openWriter()
        try writer.execute(change)
        let payload = try store.encode(header: StateHeader(revision: 1000))
        store.seal(index: rig.lastIndex + 1, term: 2)
        store.publish(through: rig.lastIndex + 1, term: 2)
        let checkpoint = try #require(try store.beginCheckpoint())
        checkpoint.intentIsDurable()
        return (payload, checkpoint)
    }

    @Test(
        "checkpoint: a crash during the checkpoint after a crash is mended too", arguments: 0..<8,
        [
            "UPDATE t SET b = 'changed' WHERE a = 100",
            // Cuts off pages that the first checkpoint has written.
            "DELETE FROM t WHERE a > 0; PRAGMA incremental_vacuum",
        ])
    func twice(seed: UInt64, change: String) throws {
        let rig = try prepared()
        rig.disk.crash(afterOperation: rig.disk.operations.count + 2 + Int(seed % 3))
        #expect(throws: StorageError.self) { try rig.checkpoint(pagesPerStep: 2) }
        let second = rig.disk.afterCrash(.random(seed: seed))
        let store = try PageRig.recover(second, log: rig.log, intent: rig.intent)
        let (payload, checkpoint) = try nextCheckpoint(store, after: rig, change)
        second.crash(afterOperation: second.operations.count + Int(seed))
        #expect(throws: StorageError.self) { while try !checkpoint.step(pages: 1) {} }

        let third = second.afterCrash(.random(seed: seed + 100))
        let again = try PageRig.recover(
            third, log: rig.log + [payload], intent: checkpoint.intent)

        #expect(again.committedState.databaseHash == store.committedState.databaseHash)
        #expect(try again.image() == store.image())
        #expect(try again.integrity() == "ok")
    }

    /// Simulator, scenario single, seeds 5006476 and 5007630: without this, the slot of `db.meta` is read back from
    /// memory, the next checkpoint is announced as beginning there, and the power takes both.
    @Test("checkpoint: what a failed operation left in memory is not built on")
    func onlyInMemory() throws {
        var point = 0
        while true {
            let rig = try prepared()
            rig.disk.inject(.ioError, atOperation: rig.disk.operations.count + 1 + point)
            do {
                _ = try rig.checkpoint(pagesPerStep: 3)
                break
            } catch {
                guard case .disk = error else { throw error }
            }
            // The process begins anew, the machine goes on: its memory has what was written.
            let store = try PageRig.recover(rig.disk, log: rig.log, intent: rig.intent)
            let (payload, checkpoint) = try nextCheckpoint(store, after: rig)
            rig.disk.crash(afterOperation: rig.disk.operations.count + 1)
            #expect(throws: StorageError.self) { while try !checkpoint.step(pages: 1) {} }

            let disk = rig.disk.afterCrash(.nothing)
            let again = try PageRig.recover(
                disk, log: rig.log + [payload], intent: checkpoint.intent)
            #expect(again.committedState.databaseHash == store.committedState.databaseHash)
            #expect(try again.integrity() == "ok")
            point += 1
        }
        #expect(point > 6)
    }

    @Test("recovery: nothing is served before redo has passed the checkpoint that was interrupted")
    func nothingIsServedEarly() throws {
        let rig = try prepared()
        rig.disk.crash(afterOperation: rig.disk.operations.count + 2)
        #expect(throws: StorageError.self) { try rig.checkpoint(pagesPerStep: 1) }
        let disk = rig.disk.afterCrash(.odds)

        let store = try PageStore.open(disk: disk, directory: "data", intent: rig.intent)
        #expect(store.isRecovering)
        let first = store.checkpointState.index
        for index in (first + 1)...rig.lastIndex {
            #expect(throws: StorageError.recovering) {
                try store.openReader()
            }
            #expect(throws: StorageError.recovering) {
                try store.openSnapshot()
            }
            #expect(throws: StorageError.self) { try store.finishRecovery() }
            let payload = try #require(rig.log[Int(index - 1)])
            try store.apply(index: index, term: 1, payload: payload)
            store.publish(through: index, term: 1)
        }
        try store.finishRecovery()

        #expect(!store.isRecovering)
        #expect(try store.image() == rig.store.image())
    }

    @Test("recovery: a sector of garbage in a torn checkpoint is found and the page is named")
    func garbageSector() throws {
        let rig = try prepared()
        rig.disk.crash(afterOperation: rig.disk.operations.count + 2)
        #expect(throws: StorageError.self) { try rig.checkpoint(pagesPerStep: 1) }
        let disk = rig.disk.afterCrash(.odds)
        // A byte in the middle of page 1's header that no entry touches again.
        disk.flipBit("data/db", offset: 5)

        #expect(throws: StorageError.self) {
            try PageRig.recover(disk, log: rig.log, intent: rig.intent)
        }
    }

    @Test("recovery: an intent without hashes proves as much")
    func withoutHashes() throws {
        let rig = try prepared()
        rig.disk.crash(afterOperation: rig.disk.operations.count + 2)
        #expect(throws: StorageError.self) { try rig.checkpoint(pagesPerStep: 1) }
        var intent = try #require(rig.intent.flatMap { CheckpointIntent($0) })
        intent.hasHashes = false
        let bytes = intent.encoded()
        let disk = rig.disk.afterCrash(.odds)
        let store = try PageRig.recover(disk, log: rig.log, intent: bytes)
        #expect(store.committedState == rig.store.committedState)
        try expectHealthy(store, disk)

        let garbled = rig.disk.afterCrash(.odds)
        garbled.flipBit("data/db", offset: 5)
        #expect(throws: StorageError.self) {
            try PageRig.recover(garbled, log: rig.log, intent: bytes)
        }
    }

    /// A store after a second checkpoint that added pages, and its `db.meta` from before that.
    private func grown() throws -> (rig: PageRig, olderMeta: [UInt8]) {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<30 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(1500))") }
        #expect(try rig.checkpoint())
        let before = rig.disk.contents("data/db.meta")
        try rig.commit("UPDATE t SET b = zeroblob(1490) WHERE a % 2 = 0")
        try rig.commit("INSERT INTO t VALUES(200, zeroblob(20000))")
        #expect(try rig.checkpoint())
        return (rig, before)
    }

    // If it is cut to the older checkpoint's size at once, page 1 names more pages than there are, and sqlite3, the
    // last resort, calls the file malformed.
    @Test("recovery: a start that is refused leaves the database file as it was")
    func refusedStart() throws {
        // Given a crash before the meta slot of a checkpoint that added pages, and a bad bit where redo writes nothing
        let (rig, olderMeta) = try grown()
        let disk = rig.disk.afterCrashCopy()
        disk.plant("data/db.meta", olderMeta)
        disk.flipBit("data/db", offset: 5)
        let file = disk.contents("data/db")

        #expect(throws: StorageError.self) {
            try PageRig.recover(disk, log: rig.log, intent: rig.intent)
        }
        #expect(disk.contents("data/db") == file)

        // Once redo has come to its end, the next checkpoint cuts what is too much
        disk.flipBit("data/db", offset: 5)
        let store = try PageRig.recover(disk, log: rig.log, intent: rig.intent)
        let (_, checkpoint) = try nextCheckpoint(
            store, after: rig, "DELETE FROM t WHERE a = 200; PRAGMA incremental_vacuum")
        while try !checkpoint.step(pages: 100) {}
        #expect(disk.contents("data/db") == (try store.image()))
        #expect(disk.contents("data/db").count < file.count)
    }

    // Without this, one bad sector keeps the member from starting, for good, though each slot stands in for the other.
    @Test(
        "recovery: a slot of db.meta that can't be read is written anew, and the other one counts",
        arguments: [0, 4096])
    func unreadableSlot(offset: Int) throws {
        let (rig, _) = try grown()
        rig.disk.spoil("data/db.meta", offset..<offset + 1)

        let store = try PageRig.recover(rig.disk, log: rig.log, intent: rig.intent)

        #expect(store.unreadableSlot != nil)
        #expect(store.committedState == rig.store.committedState)
        #expect(try store.image() == rig.store.image())
        try store.rewriteUnreadableSlot()
        #expect(store.unreadableSlot == nil)
        let (payload, checkpoint) = try nextCheckpoint(store, after: rig)
        while try !checkpoint.step(pages: 100) {}
        let again = try PageRig.recover(
            rig.disk, log: rig.log + [payload], intent: checkpoint.intent)
        #expect(again.unreadableSlot == nil)
        #expect(again.checkpointState == store.committedState)
    }

    @Test("recovery: the older slot does not stand in for one from which the log can't be redone")
    func noWayBack() throws {
        let unreadable = StorageError.disk(
            .failed(path: "data/db.meta", operation: "read", code: EIO))
        // Given a next checkpoint that was begun: pages of it may be in the file
        let (rig, _) = try grown()
        try rig.commit("UPDATE t SET b = 'changed' WHERE a = 1")
        let intent = try #require(try rig.store.beginCheckpoint()).intent
        rig.disk.spoil("data/db.meta", 0..<1)
        let before = rig.disk.contents("data/db")
        #expect(throws: unreadable) {
            try PageRig.recover(rig.disk, log: rig.log, intent: intent)
        }
        #expect(rig.disk.contents("data/db") == before)
    }

    // Without this, the pages that were cut off are taken for damaged until the next checkpoint is complete, or the
    // start fails.
    @Test(
        "recovery: the older slot of db.meta stands in for that of a checkpoint that has cut pages off",
        arguments: [true, false])
    func newestSlotAfterCut(isReadable: Bool) throws {
        let rig = try prepared()
        let older = rig.store.checkpointState
        #expect(try rig.checkpoint())
        let wanted = try rig.store.image()
        #expect(rig.store.checkpointState.pageCount < older.pageCount)
        if isReadable {
            rig.disk.flipBit("data/db.meta", offset: 30)
        } else {
            rig.disk.spoil("data/db.meta", 0..<1)
        }

        let store = try PageRig.recover(rig.disk, log: rig.log, intent: rig.intent)

        #expect(store.checkpointState == older)
        #expect(try store.scrub(from: 1, count: 1000).corruptPages == [])
        // Nor does the next checkpoint ask for them, for a reader; some of them it brings back
        let snapshot = try store.openSnapshot()
        let (_, checkpoint) = try nextCheckpoint(
            store, after: rig, "INSERT INTO t VALUES(200, zeroblob(20000))")
        while try !checkpoint.step(pages: 100) {}
        #expect(try snapshot.rest() == wanted)
        #expect(rig.disk.contents("data/db") == (try store.image()))
        #expect(try store.scrub(from: 1, count: 1000).postponedPages == 0)
    }

    @Test("recovery: redoing entries that the file already holds changes nothing")
    func redoIsIdempotent() throws {
        // Given a checkpoint that wrote everything but the meta slot
        let (rig, olderMeta) = try grown()
        let disk = rig.disk.afterCrashCopy()
        disk.plant("data/db.meta", olderMeta)

        // When the entries that the file already holds are redone
        let store = try PageRig.recover(disk, log: rig.log, intent: rig.intent)

        // Then nothing changes
        #expect(try store.image() == rig.store.image())
        #expect(store.committedState == rig.store.committedState)
        #expect(try store.image() == rig.disk.contents("data/db"))
    }
}
