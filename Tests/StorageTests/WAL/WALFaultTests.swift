// WALFaultTests.swift: operations that fail while the machine stays on: errors, and a full disk.
// Belongs here: latching, refusing, trying again. Elsewhere: crashes (WALCrashTests).

import Glibc
import SimulationDisk
import Storage
import Testing

@Suite("log: failing disk")
struct WALFaultTests {
    @Test("an error at any operation shuts the log for good, and nothing acknowledged is lost")
    func everyOperationFails() throws {
        for number in 1...(try WALCrashTests.operationCount()) {
            let run = WALRun(disk: SimulatedDisk())
            run.disk.inject(.ioError, atOperation: number)
            var failure: StorageError?
            do throws(StorageError) {
                try run.run(WALScripts.everything)
            } catch {
                failure = error
            }
            let error = try #require(failure, "operation \(number)")
            if let store = run.store {
                #expect(throws: error) { try store.flush() }
                #expect(throws: error) { try store.append([], hardState: LogHardState(term: 99)) }
                #expect(throws: error) { try store.append(checkpointIntent: [1]) }
                #expect(throws: error) { try store.housekeep() }
            }
            for survival in [Survival.nothing, .everything, .random(seed: UInt64(number))] {
                let found = try WALFound(run.disk.afterCrash(survival))
                let match = found.matches(
                    run.states, from: run.acknowledged, released: run.released)
                #expect(match != nil, "operation \(number), \(survival)")
            }
        }
    }

    @Test("after a failed sync nothing is synced again")
    func failedSyncIsFinal() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 1, bytes: 10, term: 1), .flush])
        run.disk.inject(.ioError, onNext: .sync)
        #expect(throws: StorageError.self) {
            try run.run([.append(count: 1, bytes: 10, term: 1), .flush])
        }
        let operations = run.disk.operations.count
        #expect(throws: StorageError.self) { try run.run([.flush]) }
        #expect(run.disk.operations.count == operations)
        #expect(run.store?.savedThrough == LogTicket(1))
    }

    @Test("a sync that fails for want of space is as final as any other")
    func fullOnSync() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 1, bytes: 10, term: 1), .flush])
        run.disk.inject(.full(written: 0), onNext: .sync)
        do throws(StorageError) {
            try run.run([.append(count: 1, bytes: 10, term: 1), .flush])
            Issue.record("saved")
        } catch {
            guard case .disk(.failed) = error else {
                Issue.record("\(error)")
                return
            }
        }
    }

    @Test("what a failed sync left in memory only is written again when the log is opened")
    func failedSyncThenRestart() throws {
        // Given a failed sync, after which the system holds the frame as clean: readable, not
        // durable.
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 1, bytes: 10, term: 1), .flush])
        run.disk.inject(.ioError, onNext: .sync)
        #expect(throws: StorageError.self) {
            try run.run([.append(count: 2, bytes: 600, term: 1), .flush])
        }
        // When the process restarts, finds the frame, and builds on it.
        let (store, recovered) = try LogStore.open(
            disk: run.disk, directory: WALRun.directory, options: WALRun.options)
        #expect(recovered.lastIndex == 3)
        _ = try store.append([WALRun.entry(4, term: 1, bytes: 10)])
        _ = try store.flush()
        // Then a loss of power takes none of it.
        #expect(try WALFound(run.disk.afterCrash(.nothing)).recovered.lastIndex == 4)
    }

    @Test("a process that fails at any operation and is restarted loses nothing it then saves")
    func restartWithoutCrash() throws {
        for number in 1...(try WALCrashTests.operationCount()) {
            // Given a process that ended at an operation; what it wrote is in memory, not durable.
            let run = WALRun(disk: SimulatedDisk())
            run.disk.inject(.ioError, atOperation: number)
            #expect(throws: StorageError.self) { try run.run(WALScripts.everything) }
            // When the next process builds on what it finds there.
            let (store, recovered) = try LogStore.open(
                disk: run.disk, directory: WALRun.directory, options: WALRun.options)
            let before = try WALFound.readAll(store, recovered)
            let more = WALRun.entry(recovered.lastIndex + 1, term: 9, bytes: 1000)
            _ = try store.append([more], hardState: LogHardState(term: 9, vote: 1, commit: 0))
            _ = try store.flush()
            // Then a loss of power takes none of that.
            let found = try WALFound(run.disk.afterCrash(.nothing))
            #expect(found.entries == before + [more], "operation \(number)")
            #expect(found.recovered.hardState == LogHardState(term: 9, vote: 1, commit: 0))
            #expect(found.recovered.checkpointIntent == recovered.checkpointIntent)
        }
    }

    @Test(
        "a disk full at any operation delays, and once there is space all goes on as if nothing was"
    )
    func fullAtEveryOperation() throws {
        let clean = WALRun(disk: SimulatedDisk())
        try clean.run(WALScripts.everything)
        let kinds: [OperationKind] = [.write, .create, .rename, .truncate]
        for (position, operation) in clean.disk.operations.enumerated()
        where position > 2 && kinds.contains(operation.kind) {
            for written in [0, 700] {
                let run = WALRun(disk: SimulatedDisk())
                run.retriesWhenFull = true
                run.disk.inject(.full(written: written), atOperation: position + 1)
                try run.run(WALScripts.everything)
                let recycled = operation.kind == .rename && operation.path.hasSuffix(".wal")
                let hasGivenUp = run.disk.operations[position + 1].kind == .remove
                #expect(
                    run.refusals > 0 || recycled || hasGivenUp, "operation \(position + 1)")
                #expect(run.states == clean.states)
                #expect(run.acknowledged == clean.acknowledged)
                let found = try WALFound(run.disk.afterCrash(.nothing))
                let last = run.states.count - 1
                #expect(found.matches(run.states, from: last, released: run.released) == last)
            }
        }
    }

    @Test("a segment that finds no file descriptor free is prepared or given back later")
    func outOfDescriptors() throws {
        let clean = WALRun(disk: SimulatedDisk())
        try clean.run(WALScripts.everything)
        // What opens a file or a directory.
        let kinds: [OperationKind] = [.create, .syncDirectory]
        for (position, operation) in clean.disk.operations.enumerated()
        where position > 2 && kinds.contains(operation.kind) {
            let run = WALRun(disk: SimulatedDisk())
            run.retriesWhenFull = true
            run.disk.inject(.failed(code: EMFILE), atOperation: position + 1)
            try run.run(WALScripts.everything)
            #expect(run.refusals > 0, "operation \(position + 1)")
            #expect(run.acknowledged == clean.acknowledged)
            #expect(run.store?.space.isFull == false)
            let found = try WALFound(run.disk.afterCrash(.nothing))
            let last = run.states.count - 1
            #expect(found.matches(run.states, from: last, released: run.released) == last)
        }
    }

    @Test("a segment that could not be given back for want of a descriptor: a retry is asked for")
    func retryAfterDescriptors() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 3, bytes: 2000, term: 1), .flush, .housekeep])
        try run.run([.append(count: 3, bytes: 2000, term: 1), .flush, .housekeep])
        let store = try #require(run.store)
        store.release(through: store.lastIndex)
        run.disk.inject(.failed(code: EMFILE), onNext: .syncDirectory)
        #expect(throws: StorageError.self) { try store.housekeep() }
        #expect(store.space.isFull)
        try store.housekeep()
        #expect(!store.space.isFull)
    }

    @Test(
        "on a full disk appends are refused in time, votes go on, and space heals it"
    )
    func fullDisk() throws {
        // Given space for two segments only.
        let run = WALRun(disk: SimulatedDisk())
        run.disk.setCapacity(2 * 8192 + 1000)
        try run.run([.append(count: 1, bytes: 100, term: 1), .flush, .housekeep])
        let store = try #require(run.store)
        // When entries are appended until one is refused.
        var accepted: UInt64 = 1
        var refusal: StorageError?
        while refusal == nil {
            do throws(StorageError) {
                _ = try store.append([WALRun.entry(accepted + 1, term: 1, bytes: 300)])
                accepted += 1
            } catch {
                refusal = error
            }
            _ = try store.flush()
            do throws(StorageError) {
                try store.housekeep()
            } catch {
                #expect(error == .disk(.full(path: WALRun.directory)))
            }
        }
        // Then it was for want of space, with both segments in use and everything accepted durable.
        #expect(refusal == .disk(.full(path: WALRun.directory)))
        #expect(accepted > 14)
        #expect(store.space.isFull)
        #expect(store.lastIndex == accepted)
        #expect(try WALFound(run.disk).recovered.lastIndex == accepted)
        // A vote is smaller than the reserve kept for it.
        _ = try store.append([], hardState: LogHardState(term: 2, vote: 1, commit: 1))
        #expect(try store.flush() != nil)
        // Released entries give their segment back, and appends are taken again.
        store.release(through: accepted)
        try store.housekeep()
        #expect(!store.space.isFull)
        _ = try store.append([WALRun.entry(accepted + 1, term: 2, bytes: 300)])
        #expect(try store.flush() != nil)
        let found = try WALFound(run.disk.afterCrash(.nothing))
        #expect(found.recovered.lastIndex == accepted + 1)
        #expect(found.recovered.hardState.vote == 1)
    }

    // Whoever has to write down a vote cannot go on without: if it is refused, the process ends.
    @Test("on a full disk votes and truncations are taken though they may not fit, and wait")
    func controlWaits() throws {
        let run = WALRun(disk: SimulatedDisk())
        run.disk.setCapacity(8192 + 100)
        try run.run([.append(count: 3, bytes: 2000, term: 1), .flush])
        let store = try #require(run.store)
        #expect(throws: StorageError.disk(.full(path: WALRun.directory))) { try store.housekeep() }
        _ = try store.truncate(after: 2, term: 1)
        for term in 2...60 as ClosedRange<UInt64> {
            _ = try store.append([], hardState: LogHardState(term: term, vote: 1, commit: 0))
        }
        #expect(throws: StorageError.disk(.full(path: WALRun.directory))) {
            try store.append([WALRun.entry(3, term: 60, bytes: 10)])
        }
        #expect(throws: StorageError.disk(.full(path: WALRun.directory))) {
            while try store.flush() != nil {}
        }
        run.disk.setCapacity(100_000)
        while try store.flush() != nil {}
        let found = try WALFound(run.disk.afterCrash(.nothing)).recovered
        #expect(found.hardState.term == 60 && found.lastIndex == 2)
    }

    // Without this, the last of a disk becomes a segment, and the database can't grow.
    @Test("a segment prepared ahead leaves others their space, one that is needed at once does not")
    func freeBytesKept() throws {
        let disk = SimulatedDisk()
        var options = WALRun.options
        options.freeBytesKept = 4000
        let (store, _) = try LogStore.open(disk: disk, directory: "wal", options: options)
        _ = try store.append([WALRun.entry(1, term: 1, bytes: 100)])
        _ = try store.flush()
        disk.setCapacity(disk.usedBytes + 8192 + 3999)
        #expect(throws: StorageError.disk(.full(path: "wal"))) { try store.housekeep() }
        #expect(store.space.isFull)
        #expect(try store.hasSpace(forSegments: 1, reserving: 3999))
        #expect(try !store.hasSpace(forSegments: 1, reserving: 4000))
        // Each vote takes a sector: the first segment has no room for all.
        for term in 2...20 as ClosedRange<UInt64> {
            let vote = try store.append([], hardState: LogHardState(term: term, vote: 1, commit: 1))
            #expect(try store.flush() == vote)
        }
        #expect(!store.space.isFull)
        #expect(disk.usedBytes == 2 * 8192)
    }

    @Test("work taken before the disk was known to be full waits, and is saved once there is space")
    func acceptedThenFull() throws {
        let run = WALRun(disk: SimulatedDisk())
        run.disk.setCapacity(8192 + 100)
        try run.run([.append(count: 2, bytes: 2000, term: 1), .flush])
        // The second segment is not prepared, yet nobody knows that it cannot be.
        try run.run([.append(count: 2, bytes: 2000, term: 1)])
        let store = try #require(run.store)
        #expect(throws: StorageError.disk(.full(path: WALRun.directory))) { try store.flush() }
        #expect(throws: StorageError.disk(.full(path: WALRun.directory))) { try store.flush() }
        #expect(store.savedThrough == LogTicket(1))
        run.disk.setCapacity(100_000)
        #expect(try store.flush() == LogTicket(2))
        #expect(try WALFound(run.disk.afterCrash(.nothing)).recovered.lastIndex == 4)
    }

    // Where files are copied on write, prepared bytes are no promise. A caller that goes by them appends, and is
    // refused what it can't take back.
    @Test(
        "a write refused inside a prepared segment: no room is promised, and what was begun waits")
    func refusedInPreparedSegment() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 1, bytes: 100, term: 1), .flush])
        let store = try #require(run.store)
        #expect(store.space.preparedBytes > 0)
        run.disk.inject(.full(written: 0), onNext: .write)
        _ = try store.append([WALRun.entry(2, term: 1, bytes: 100)])
        #expect(throws: StorageError.self) { try store.flush() }
        #expect(store.space.isFull && store.space.preparedBytes == 0)
        let last = try store.append([WALRun.entry(3, term: 1, bytes: 100)])
        while try store.flush() != nil {}
        #expect(store.savedThrough == last)
        #expect(!store.space.isFull)
        #expect(store.space.preparedBytes > 0)
    }

    @Test(
        "copied on write, on a full disk: a prepared segment makes room for what is written, until there is space"
    )
    func segmentGivenUp() throws {
        let disk = SimulatedDisk()
        disk.copyOnWrite()
        var options = WALRun.options
        options.segmentBytes = 64 << 10
        options.freeBytesKept = 1000
        let (store, _) = try LogStore.open(disk: disk, directory: "wal", options: options)
        _ = try store.append([WALRun.entry(1, term: 1, bytes: 100)])
        _ = try store.flush()
        try store.housekeep()
        disk.setCapacity(disk.usedBytes)
        // Votes and deletions go on
        let last = try store.append([WALRun.entry(2, term: 1, bytes: 100)])
        #expect(try store.flush() == last)
        #expect(store.space.hasReleasedSpare && store.space.isFull && store.space.preparedBytes > 0)
        #expect(throws: StorageError.disk(.full(path: "wal"))) { try store.housekeep() }
        disk.setCapacity(1 << 20)
        try store.housekeep()
        #expect(!store.space.hasReleasedSpare && !store.space.isFull)
        #expect(try WALFound(disk.afterCrash(.nothing)).recovered.lastIndex == 2)
    }

    @Test("copied on write, on a full disk: the log opens without a write, with what the disk has")
    func openedWithoutSpace() throws {
        for isTorn in [false, true] {
            let disk = SimulatedDisk()
            disk.copyOnWrite()
            let (store, _) = try LogStore.open(
                disk: disk, directory: "wal", options: WALRun.options)
            for index in 1...2 as ClosedRange<UInt64> {
                _ = try store.append([WALRun.entry(index, term: 1, bytes: 1000)])
                if isTorn, index == 2 { disk.crash(afterOperation: disk.operations.count + 1) }
                do throws(StorageError) {
                    _ = try store.flush()
                } catch {
                    #expect(disk.isCrashed)
                }
            }
            let left = disk.afterCrash(.evens)
            left.setCapacity(left.usedBytes)
            for _ in 0..<2 {
                let (again, found) = try LogStore.open(
                    disk: left, directory: "wal", options: WALRun.options)
                #expect(found.lastIndex == (isTorn ? 1 : 2) && (found.tornTail != nil) == isTorn)
                _ = again
            }
            // What was torn does not come back once there is space
            left.setCapacity(100_000)
            let (next, _) = try LogStore.open(disk: left, directory: "wal", options: WALRun.options)
            _ = try next.append([], hardState: LogHardState(term: 2, vote: 1, commit: 1))
            _ = try next.flush()
            let found = try WALFound(left.afterCrash(.nothing)).recovered
            #expect(found.lastIndex == (isTorn ? 1 : 2) && found.hardState.term == 2)
        }
    }

    // The system takes what a failed sync left for clean: only the disk can tell.
    @Test("copied on write, on a full disk: what the disk never got does not count as written")
    func neverWritten() throws {
        let disk = SimulatedDisk()
        disk.copyOnWrite()
        let (store, _) = try LogStore.open(disk: disk, directory: "wal", options: WALRun.options)
        _ = try store.append([WALRun.entry(1, term: 1, bytes: 100)])
        _ = try store.flush()
        disk.inject(.ioError, onNext: .sync)
        _ = try store.append([WALRun.entry(2, term: 1, bytes: 100)])
        #expect(throws: StorageError.self) { try store.flush() }
        disk.setCapacity(disk.usedBytes)
        #expect(throws: StorageError.disk(.full(path: "wal/0000000000000001.wal"))) {
            try LogStore.open(disk: disk, directory: "wal", options: WALRun.options)
        }
        // The next look sees what the disk has
        let (_, found) = try LogStore.open(
            disk: disk, directory: "wal", options: WALRun.options)
        #expect(found.lastIndex == 1)
    }

    @Test("a queue at its bound refuses work, and takes work again once it is written")
    func queueBound() throws {
        let disk = SimulatedDisk()
        let options = LogOptions(salt: 1, segmentBytes: 64 << 10, queueBytesMax: 4096)
        let (store, _) = try LogStore.open(disk: disk, directory: "wal", options: options)
        var count: UInt64 = 0
        var refusal: StorageError?
        while refusal == nil {
            do throws(StorageError) {
                _ = try store.append([WALRun.entry(count + 1, term: 1, bytes: 400)])
                count += 1
            } catch {
                refusal = error
            }
        }
        #expect(refusal == .queueFull(what: "the log queue"))
        #expect(count == 8)
        #expect(store.lastIndex == count)
        #expect(try store.flush() == LogTicket(count))
        // Even a call larger than the bound is taken when nothing else waits.
        _ = try store.append([WALRun.entry(count + 1, term: 1, bytes: 9000)])
        #expect(try store.flush() == LogTicket(count + 1))
    }

    @Test("an error while reading back is told, and does not shut the log")
    func readError() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 2, bytes: 10, term: 1), .flush])
        let store = try #require(run.store)
        // Once with what lies behind the entry, once without.
        run.disk.inject(.ioError, onNext: .read, count: 2)
        #expect(throws: StorageError.self) { try store.entries(from: 1, through: 2, maxBytes: 9) }
        #expect(try store.entries(from: 1, through: 2, maxBytes: 999)?.count == 2)
        try run.run([.append(count: 1, bytes: 10, term: 1), .flush])
    }

    // MARK: sectors that can't be read

    /// What the disk says of a block that it does not give back.
    static func unreadable(_ path: String) -> StorageError {
        .disk(.failed(path: path, operation: "read", code: EIO))
    }

    // Without this, one bad sector in 64 MiB that nobody needs keeps the member from starting, for good.
    @Test("a block behind the last frame that can't be read is written anew, and the log goes on")
    func unreadableBehindTheEnd() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.vote(term: 1, vote: 2), .append(count: 2, bytes: 1000, term: 1), .flush])
        let whole = try WALFound(run.disk)
        run.disk.spoil(WALCorruptionTests.first, 4096..<8192)
        #expect(try WALFound(run.disk) == whole)
        let again = WALRun(disk: run.disk)
        try again.open()
        for index in 3...9 as ClosedRange<UInt64> {
            _ = try again.store?.append([WALRun.entry(index, term: 1, bytes: 900)])
            _ = try again.store?.flush()
        }
        let found = try WALFound(run.disk.afterCrash(.nothing))
        #expect(found.recovered.lastIndex == 9)
        #expect(found.entries.starts(with: whole.entries))
    }

    @Test(
        "a block that may have held an acknowledged frame is not guessed at",
        arguments: [
            // The last frame ends where the block begins: the next one would stand in it.
            [1400],
            // A frame begins before it and ends in it.
            [1000, 500],
            // One stands in it.
            [1400, 500],
        ])
    func unreadableAtTheEnd(sizes: [Int]) throws {
        let run = WALRun(disk: SimulatedDisk())
        for bytes in sizes { try run.run([.append(count: 2, bytes: bytes, term: 1), .flush]) }
        let first = WALCorruptionTests.first
        run.disk.spoil(first, 4096..<8192)
        let before = run.disk.contents(first)
        #expect(throws: Self.unreadable(first)) { try WALFound(run.disk) }
        #expect(run.disk.contents(first) == before)
    }

    @Test("a prepared segment that can't be read everywhere is replaced")
    func unreadableSpare() throws {
        let run = WALRun(disk: SimulatedDisk())
        try run.run([.append(count: 2, bytes: 1000, term: 1), .flush, .housekeep])
        run.disk.spoil(WALCorruptionTests.second, 4096..<8192)
        let again = WALRun(disk: run.disk)
        try again.open()
        #expect(again.recovered?.lastIndex == 2)
        #expect(try run.disk.list("wal") == ["0000000000000001.wal"])
        try again.store?.housekeep()
        #expect(try run.disk.list("wal").count == 2)
        #expect(try WALFound(run.disk).recovered.lastIndex == 2)
    }

    // Without this, it is renamed, becomes the next segment, and keeps the member from starting again.
    @Test("a segment that was given up as bad is not used again, those before it are")
    func badSegmentGoes() throws {
        let (disk, whole) = try WALCorruptionTests.threeSegments()
        disk.spoil(WALCorruptionTests.second, 4096..<8192)
        let (store, recovered) = try LogStore.open(
            disk: disk, directory: "wal", options: WALRun.options, checkpointed: 8)
        #expect(recovered.corruption == Self.unreadable(WALCorruptionTests.second))
        #expect(recovered.firstIndex == 9)
        try store.housekeep()
        #expect(try disk.list("wal") == ["0000000000000003.wal", "0000000000000004.wal"])
        #expect(try WALFound(disk).entries == Array(whole.entries.dropFirst(8)))
    }
}
