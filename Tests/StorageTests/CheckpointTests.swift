// CheckpointTests.swift: folding pages into the file while readers and the writer go on.
// Belongs here: one process's life. Never here: crashes (CheckpointCrashTests.swift).

import Glibc
import SimulationDisk
import Synchronization
import Testing

@testable import Storage

@Suite struct CheckpointTests {
    @Test("after a checkpoint the file holds the committed state, and nothing stays in memory")
    func fileHoldsCommitted() throws {
        let rig = try PageRig()
        #expect(try !rig.checkpoint())
        try rig.commit("CREATE TABLE t(a)", "INSERT INTO t VALUES(zeroblob(100000))")
        try rig.commit("INSERT INTO t VALUES(2)")

        #expect(try rig.checkpoint())

        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
        #expect(rig.store.checkpointState == rig.store.committedState)
        #expect(rig.store.overlayBytes == 0)
        #expect(try !rig.checkpoint())
    }

    @Test("a reader that began before keeps its state through several checkpoints")
    func olderReaders() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<40 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(2000))") }
        #expect(try rig.checkpoint())
        var readers: [(StoreReader, Int64)] = []
        for round in 1...6 {
            let reader = try rig.store.openReader()
            try reader.connection.execute("BEGIN")
            let sum = try reader.connection.integer("SELECT sum(length(b)) FROM t") ?? 0
            readers.append((reader, sum))
            try rig.commit("UPDATE t SET b = zeroblob(length(b) + \(round)) WHERE a % 3 = 0")
            try rig.commit("DELETE FROM t WHERE a = \(round * 4)")
            try rig.commit("PRAGMA incremental_vacuum")
            #expect(try rig.checkpoint())
            for (reader, sum) in readers {
                #expect(try reader.connection.integer("SELECT sum(length(b)) FROM t") == sum)
                #expect(reader.pinned.map { $0.index < rig.lastIndex } == true)
            }
        }
        for (reader, _) in readers { try reader.connection.execute("COMMIT") }
        rig.store.collect()
        #expect(try rig.checkpoint() == false)
        #expect(rig.store.overlayBytes == 0)
        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
        #expect(try rig.store.integrity() == "ok")
    }

    @Test(
        "writing goes on between the steps of a checkpoint, and the file ends at the state it began with"
    )
    func interleavedWrites() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<50 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        let wanted = try rig.store.image()
        let checkpoint = try #require(try rig.store.beginCheckpoint())
        #expect(throws: StorageError.busy(what: "a checkpoint is running")) {
            try rig.store.beginCheckpoint()
        }
        checkpoint.intentIsDurable()
        var row = 0
        while try !checkpoint.step(pages: 5) {
            try rig.commit("UPDATE t SET b = zeroblob(3001) WHERE a = \(row)")
            try rig.seal("INSERT INTO t VALUES(\(1000 + row), 'speculative')")
            if row % 3 == 0 { try rig.discard(after: rig.lastIndex - 1) }
            rig.publish()
            row += 1
        }
        #expect(rig.disk.contents("data/db") == wanted)
        #expect(rig.store.checkpointState.index == 51)
        #expect(try rig.checkpoint())
        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
        #expect(rig.store.overlayBytes == 0)
    }

    @Test("a checkpoint that was not begun to be written can be let go")
    func abandonedEarly() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)")
        _ = try rig.store.beginCheckpoint()

        #expect(try rig.checkpoint())
        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
    }

    // If that is final, the process ends, and at the next start redo builds on the bad page.
    @Test(
        "an old image that has gone bad ends this checkpoint; the next one writes over it",
        arguments: [true, false])
    func badOldImage(isReadable: Bool) throws {
        let rig = try PageRig()
        try rig.fill(rows: 0..<60)
        #expect(try rig.checkpoint())
        // Given a store with nothing in memory, a reader, and a change after its state
        let disk = rig.disk.afterCrashCopy()
        let store = try PageRig.recover(disk, log: rig.log, intent: rig.intent)
        var reader: SnapshotReader? = try store.openSnapshot()
        try rig.commit("UPDATE t SET b = randomblob(1400) WHERE a = 30")
        let payload = try #require(rig.log.last ?? nil)
        try store.apply(index: rig.lastIndex, term: 1, payload: payload)
        store.publish(through: rig.lastIndex, term: 1)
        // When the pages it changed can't be read any more
        if isReadable {
            for page in 0..<disk.contents("data/db").count / 4096 {
                disk.flipBit("data/db", offset: page * 4096 + 123)
            }
        } else {
            disk.inject(.ioError, onNext: .read, count: 2)
        }
        func checkpoint() throws(StorageError) {
            guard let checkpoint = try store.beginCheckpoint() else { return }
            checkpoint.intentIsDurable()
            while try !checkpoint.step(pages: 64) {}
        }
        do throws(StorageError) {
            try checkpoint()
            Issue.record("the old image was not asked for")
        } catch {
            switch error {
            case .corruptPage where isReadable, .unreadablePage where !isReadable: break
            default: throw error
            }
        }
        #expect(reader != nil)
        reader = nil
        // Then it is no obstacle once nobody asks for them
        try checkpoint()
        #expect(store.checkpointState == store.committedState)
    }

    // A reader may be held up between looking up the newest state and saying that it reads it. Without this, the next
    // checkpoint takes the page, which the failed one has left torn, for damaged.
    @Test("what a failed checkpoint has torn is not asked for by a pin that comes too late")
    func latePin() throws {
        let rig = try PageRig()
        try rig.fill(rows: 0..<60)
        #expect(try rig.checkpoint())
        try rig.commit("UPDATE t SET b = randomblob(1400) WHERE a < 30")
        let late = rig.lastIndex
        rig.disk.inject(.full(written: 0), onNext: .write)
        #expect(throws: StorageError.self) { try rig.checkpoint() }
        try rig.commit("UPDATE t SET b = randomblob(1400) WHERE a < 30")
        rig.store.collect()
        guard let slot = rig.store.readers.take() else {
            Issue.record("no place for a reader")
            return
        }
        slot.pointee.pin.store(late, ordering: .sequentiallyConsistent)
        #expect(try rig.checkpoint())
        rig.store.readers.release(slot)
        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
    }

    @Test("what a slow reader keeps in memory is listed once, however many checkpoints pass")
    func slowReader() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<20 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        #expect(try rig.checkpoint())
        let snapshot = try rig.store.openSnapshot()
        for round in 0..<10 {
            try rig.commit("UPDATE t SET b = zeroblob(\(2900 + round))")
            #expect(try rig.checkpoint())
            let listed = rig.store.withLock { $0.residual.count }
            #expect(listed <= Int(rig.store.committedState.pageCount))
        }
        #expect(try snapshot.rest().count == Int(snapshot.totalBytes))
    }

    @Test("a state that is taken back from its reader is let go, but not while a piece is read")
    func takenBack() throws {
        let rig = try PageRig()
        try rig.fill(rows: 0..<20)
        let snapshot = try rig.store.openSnapshot()
        let (slot, _) = try rig.store.pinForCopy()
        try rig.commit("UPDATE t SET b = zeroblob(900)")
        #expect(try rig.checkpoint())
        let keptBytes = rig.store.overlayBytes
        #expect(snapshot.revokePin())
        #expect(!snapshot.revokePin())
        #expect(throws: StorageError.self) { try snapshot.rest() }

        try rig.store.enterPinned(slot)
        #expect(!rig.store.revokePin(slot))
        #expect(rig.store.statistics().oldestPinnedIndex == snapshot.state.index)
        rig.store.readers.leave(slot)
        #expect(rig.store.revokePin(slot))
        #expect(rig.store.statistics().oldestPinnedIndex == rig.lastIndex)
        rig.store.unpinCopy(slot)
        rig.store.collect()
        #expect(rig.store.overlayBytes < keptBytes)
    }

    // With a batch for each entry there are hundreds of mebibytes after some minutes, and all are gone through at once
    // when the reader leaves.
    @Test("what changed since the states of slow readers is kept in a batch for each of them")
    func mergedBatches() throws {
        let rig = try PageRig()
        try rig.fill(rows: 0..<20)
        var snapshots: [(SnapshotReader, [UInt8])] = []
        for round in 0..<2 {
            snapshots.append((try rig.store.openSnapshot(), try rig.store.image()))
            for row in 0..<20 {
                try rig.commit("UPDATE t SET b = zeroblob(\(1000 + round)) WHERE a = \(row)")
            }
        }
        #expect(rig.store.batches.publishedCount == 40)
        try rig.commit("UPDATE t SET b = zeroblob(900) WHERE a = 1")
        rig.store.mergePublished()
        #expect(rig.store.batches.publishedCount == 2)
        // A batch that is not committed is none of them
        try rig.seal("DELETE FROM t")
        try rig.discard(after: rig.lastIndex - 1)
        for (snapshot, wanted) in snapshots { #expect(try snapshot.rest() == wanted) }
        snapshots = []
        rig.store.collect()
        #expect(rig.store.batches.publishedCount == 0)
        #expect(try rig.checkpoint())
        #expect(rig.store.overlayBytes == 0)
        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
    }

    @Test("a checkpoint runs even if there are as many readers as there can be")
    func manyReaders() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)")
        var snapshots: [SnapshotReader] = []
        #expect(throws: StorageError.queueFull(what: "the table of readers")) {
            while true { snapshots.append(try rig.store.openSnapshot()) }
        }
        #expect(snapshots.count > 500)

        #expect(try rig.checkpoint())
        #expect(rig.disk.contents("data/db") == (try snapshots.removeLast().rest()))
    }

    @Test("a large checkpoint syncs every few mebibytes, and the last page before anything else")
    func shortSyncs() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)", "INSERT INTO t VALUES(zeroblob(20000000))")
        let before = rig.disk.operations.count
        #expect(try rig.checkpoint())
        let operations = rig.disk.operations[before...]
        let onDatabase = operations.prefix { $0.path == "data/db" }
        // 64 pages a write, and as many a step.
        let parts = onDatabase.split { $0.kind == .sync }
        #expect(parts.count > 4)
        #expect(parts.allSatisfy { $0.count <= PageLimits.pagesPerSyncMin / 64 + 2 })
        #expect(onDatabase.last?.kind == .sync)
        #expect(!operations.dropFirst(onDatabase.count).contains { $0.path == "data/db" })
    }

    // Without this, one of 1 GiB takes 256 syncs: 13 minutes on a disk that needs 3 s for each.
    @Test("a very large checkpoint has a bounded number of syncs")
    func boundedSyncs() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)", "INSERT INTO t VALUES(zeroblob(300000))")
        let begun = try #require(try rig.store.beginCheckpoint())
        // The same pages over and over stand for so many.
        let pages = (0..<640).flatMap { _ in Array(1...64 as ClosedRange<UInt32>) }
        let large = Checkpoint(
            store: rig.store, from: .empty, target: begun.target, pages: pages, cut: [], intent: [])
        large.intentIsDurable()
        while try !large.step(pages: 256) {}
        let syncs = rig.disk.operations.count { $0.kind == .sync && $0.path == "data/db" }
        #expect(syncs == PageLimits.pageSyncsMax)
        withExtendedLifetime(begun) {}
    }

    @Test("after a failed sync no checkpoint is taken, and the state is still served")
    func failedSync() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)", "INSERT INTO t VALUES(1)")
        rig.disk.inject(.ioError, onNext: .sync)

        #expect(throws: StorageError.self) { try rig.checkpoint() }
        #expect(throws: StorageError.self) { try rig.checkpoint() }

        try rig.commit("INSERT INTO t VALUES(2)")
        let reader = try rig.store.openReader()
        #expect(try reader.connection.integer("SELECT sum(a) FROM t") == 3)
    }

    @Test("a sync that finds the disk full is as final as any that failed", arguments: 0..<3)
    func fullAtSync(earlier: Int) throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)")
        let checkpoint = try #require(try rig.store.beginCheckpoint())
        checkpoint.intentIsDurable()
        for _ in 0..<earlier { _ = try checkpoint.step(pages: 64) }
        rig.disk.inject(.full(written: 0), onNext: .sync)
        let file = ["data/db", "data/db.pages", "data/db.meta"][earlier]
        let final = StorageError.disk(.failed(path: file, operation: "sync", code: ENOSPC))

        #expect(throws: final) { try checkpoint.step(pages: 64) }
        #expect(throws: final) { try rig.store.beginCheckpoint() }
        #expect(!final.isTransient)
    }

    @Test("a disk that is full fails one checkpoint; when there is space again the next succeeds")
    func fullDisk() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<20 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        #expect(try rig.checkpoint())
        let reader = try rig.store.openReader()
        try reader.connection.execute("BEGIN")
        #expect(try reader.connection.integer("SELECT count(*) FROM t") == 20)
        for round in 0..<4 {
            try rig.commit("UPDATE t SET b = zeroblob(\(2900 + round)) WHERE a % 2 = 0")
            try rig.commit("INSERT INTO t VALUES(\(100 + round), zeroblob(30000))")
            rig.disk.setCapacity(rig.disk.usedBytes + UInt64(round * 8192))

            #expect(throws: StorageError.self) { try rig.checkpoint(pagesPerStep: 2) }

            #expect(try reader.connection.integer("SELECT sum(length(b)) FROM t") == 60000)
            #expect(rig.store.checkpointState.index == 21)
            // A crash now is mended by what the log has.
            let copy = rig.disk.afterCrashCopy()
            let again = try PageRig.recover(copy, log: rig.log, intent: rig.intent)
            #expect(try again.image() == rig.store.image())
        }
        rig.disk.setCapacity(.max)
        try reader.connection.execute("COMMIT")
        #expect(try rig.checkpoint())
        rig.store.collect()
        #expect(rig.disk.contents("data/db") == (try rig.store.image()))
        #expect(rig.store.overlayBytes == 0)
        #expect(try rig.store.integrity() == "ok")
    }

    // If they go into the cache as soon as the last reader of older ones is gone, as if the file had them already, a
    // page that is read again from there is taken for damaged, and a checkpoint that comes to nothing forgets them.
    @Test("versions stay in memory until their checkpoint is complete, though older readers leave")
    func readersLeaveMidway() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<20 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        #expect(try rig.checkpoint())
        // Given a reader for whom the last checkpoint left versions behind
        let reader = try rig.store.openReader()
        try reader.connection.execute("BEGIN")
        #expect(try reader.connection.integer("SELECT count(*) FROM t") == 20)
        try rig.commit("UPDATE t SET b = zeroblob(2900)")
        #expect(try rig.checkpoint())
        try rig.commit("UPDATE t SET b = zeroblob(2800)")
        // When it leaves while the next one is written, and that one comes to nothing
        try {
            let checkpoint = try #require(try rig.store.beginCheckpoint())
            rig.intent = checkpoint.intent
            checkpoint.intentIsDurable()
            #expect(try !checkpoint.step(pages: 8))
            try reader.connection.execute("COMMIT")
            try rig.commit("INSERT INTO t VALUES(100, 1)")
            rig.disk.inject(.full(written: 0), onNext: .write)
            #expect(throws: StorageError.self) { try checkpoint.step(pages: 8) }
        }()
        // Then the one after it writes all of it
        #expect(try rig.checkpoint())
        let again = try PageRig.recover(rig.disk, log: rig.log, intent: rig.intent)
        #expect(try again.image() == rig.store.image())
        #expect(try again.integrity() == "ok")
    }

    // If the file's image is read for that reader, it is not what its checksum says after a failed checkpoint.
    @Test("a checkpoint tried again does not look at images that an old reader can't see")
    func oldReaderOfFewerPages() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        #expect(try rig.checkpoint())
        let snapshot = try rig.store.openSnapshot()
        for row in 0..<20 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        #expect(try rig.checkpoint())
        try rig.commit("UPDATE t SET b = zeroblob(2900)")
        rig.disk.inject(.full(written: 0), onNext: .write)
        #expect(throws: StorageError.self) { try rig.checkpoint() }
        #expect(try rig.checkpoint())
        #expect(rig.store.takeFailures().isEmpty)
        withExtendedLifetime(snapshot) {}
    }

    @Test("pages come back from the file, and their checksums with them")
    func reopen() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)", "INSERT INTO t VALUES(zeroblob(30000))")
        #expect(try rig.checkpoint())
        try rig.commit("INSERT INTO t VALUES(2)")

        let again = try PageRig.recover(rig.disk, log: rig.log, intent: rig.intent)

        #expect(again.committedState == rig.store.committedState)
        #expect(try again.image() == rig.store.image())
        #expect(try again.openReader().connection.integer("SELECT count(*) FROM t") == 2)
    }

    @Test("a bit that flipped in the file is found, never served, and the page is named")
    func bitFlip() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<30 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        #expect(try rig.checkpoint())
        let pages = Int(rig.store.committedState.pageCount)
        for page in 1...pages {
            let disk = rig.disk.afterCrashCopy()
            disk.flipBit("data/db", offset: (page - 1) * 4096 + (page * 131) % 4096, bit: page % 8)
            let store = try PageStore.open(disk: disk, directory: "data", intent: rig.intent)
            let wanted = StorageError.corruptPage(
                page: UInt32(page), reason: "the file's bytes do not match their checksum")
            #expect(throws: wanted) { try store.image() }
            // SQLite either never needs the page, or says that the database is malformed; the first
            // page is read when a connection opens.
            do {
                let reader = try store.openReader()
                _ = try reader.connection.integer("SELECT sum(length(b)) FROM t")
                #expect(reader.takeFailure() == nil)
            } catch {
                guard case .sqlite(let code, _) = error else {
                    #expect(page == 1 && error == wanted)
                    continue
                }
                #expect([10, 11].contains(code & 0xFF))
            }
            #expect(store.takeFailures().allSatisfy { $0 == wanted })
        }
    }

    @Test("a checksum that flipped on disk is found at the start")
    func sideFileFlip() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)")
        #expect(try rig.checkpoint())
        for offset in [0, 7, 8, 20] {
            let disk = rig.disk.afterCrashCopy()
            disk.flipBit("data/db.pages", offset: offset)
            #expect(throws: StorageError.self) {
                try PageStore.open(disk: disk, directory: "data", intent: rig.intent)
            }
        }
    }

    @Test("a database without its meta file, or a meta file without its database, is refused")
    func refusedFiles() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)")
        #expect(try rig.checkpoint())
        let lost = rig.disk.afterCrashCopy()
        lost.plant("data/db.meta", [])
        #expect(throws: StorageError.self) { try PageStore.open(disk: lost, directory: "data") }
        let empty = rig.disk.afterCrashCopy()
        empty.plant("data/db", [])
        #expect(throws: StorageError.self) { try PageStore.open(disk: empty, directory: "data") }
    }

    @Test("a snapshot is read in order as of its pin, whatever is written and folded meanwhile")
    func snapshot() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a INTEGER PRIMARY KEY, b)")
        for row in 0..<40 { try rig.commit("INSERT INTO t VALUES(\(row), zeroblob(3000))") }
        let wanted = try rig.store.image()
        let snapshot = try rig.store.openSnapshot()
        var bytes: [UInt8] = []
        var round = 0
        while try snapshot.read(pages: 3, into: &bytes) > 0 {
            try rig.commit("UPDATE t SET b = zeroblob(\(2000 + round)) WHERE a % 5 = \(round % 5)")
            if round % 4 == 0 { #expect(try rig.checkpoint()) }
            round += 1
        }
        #expect(bytes == wanted)
        #expect(UInt64(bytes.count) == snapshot.totalBytes)
    }
}

extension SimulatedDisk {
    /// A second disk with the same bytes.
    func afterCrashCopy() -> SimulatedDisk {
        let copy = SimulatedDisk()
        for name in ["db", "db.pages", "db.meta"] {
            copy.plant("data/\(name)", contents("data/\(name)"))
        }
        return copy
    }
}
