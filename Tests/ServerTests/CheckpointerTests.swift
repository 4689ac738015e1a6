// CheckpointerTests.swift: what the thread of checkpoints does about a full disk, a bad page, and its own end.
// Belongs here: its decisions. Never here: how a checkpoint is written (StorageTests).

import Glibc
import Machine
import SimulationDisk
import Storage
import Synchronization
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Server

/// The work of checkpoints, done by the thread of a test on a clock of its own.
private final class CheckpointDriver {
    let work: CheckpointWork
    private let pages: PageStore
    private var now = Tick(milliseconds: 0)

    init(_ work: CheckpointWork, _ pages: PageStore) {
        self.work = work
        self.pages = pages
        proceed()
    }

    /// Lets a second pass, and does what is due then.
    func look() {
        now = now.advanced(milliseconds: 1000)
        proceed()
    }

    /// Tries to write a checkpoint that nothing made due; true if it was written.
    func checkpoint() -> Bool {
        let former = pages.checkpointState.index
        work.begin()
        proceed()
        return pages.checkpointState.index > former
    }

    /// Works until there is nothing to do but to wait for the next check; the log's writer works beside it.
    private func proceed() {
        while true {
            switch work.proceed(now: now) {
            case .proceed: continue
            case .wait where work.isRunning: usleep(1_000)
            case .wait, .ended: return
            }
        }
    }
}

@Suite struct CheckpointerTests {
    /// What the work reported to the replica.
    private final class News: Sendable {
        private let list = Mutex<[ReplicaNotification]>([])

        func add(_ item: ReplicaNotification) { list.withLock { $0.append(item) } }

        var corruptionErrors: [StorageError] {
            list.withLock {
                $0.compactMap { if case .corrupt(let error) = $0 { error } else { nil } }
            }
        }
    }

    private let news = News()

    private func work(
        _ rig: ReplicaRig, _ pace: CheckpointPace = CheckpointPace()
    ) -> CheckpointWork {
        CheckpointWork(
            pages: rig.pages, log: rig.log, pace: pace, retainedBytes: 1 << 30, notify: news.add
        ) { _ in }
    }

    private func driver(
        _ rig: ReplicaRig, _ pace: CheckpointPace = CheckpointPace()
    ) -> CheckpointDriver {
        CheckpointDriver(work(rig, pace), rig.pages)
    }

    private func logWriter(_ rig: ReplicaRig, for checkpointer: Checkpointer? = nil) -> LogWriter {
        LogWriter(store: rig.log) { _ in checkpointer?.resume() }
    }

    /// A member with so many values that can't be compressed in its log.
    private func filled(values: Int) throws -> ReplicaRig {
        let rig = try ReplicaRig.started()
        var generator = LeaseIDGenerator(seed: 1)
        for number in 0..<values {
            let value = (0..<1024).map { _ in "\(generator.next())" }.joined()
            _ = rig.ask(.put("k\(number)", value))
        }
        return rig
    }

    /// Commits entries that change no page, like those of transactions whose compare fails, with so many bytes.
    private func addEmptyEntries(_ rig: ReplicaRig, byteCount: Int) throws {
        let last = rig.log.lastIndex
        let term = rig.pages.committedState.term
        let payload = [UInt8](repeating: 0, count: 48)
        let count = UInt64(byteCount / payload.count + 1)
        let entries = (1...count).map {
            LogEntry(index: last + $0, term: term, kind: 0, payload: payload)
        }
        _ = try rig.log.append(entries)
        while try rig.log.flush() != nil {}
        rig.pages.publish(through: last + count, term: term)
    }

    // Each second is soon enough to look, not to begin: without this, writes are held up while the disk has nothing to
    // do.
    @Test("pages: enough dirty pages start a checkpoint without waiting for the next poll")
    func betweenLooks() throws {
        // Given a thread that looks once an hour, and pages that just don't make a checkpoint due
        let rig = try filled(values: 1)
        let pace = CheckpointPace(
            checkMilliseconds: 3_600_000, overlayBytesMax: rig.pages.dirtyBytes)
        let checkpointer = Checkpointer(work(rig, pace))
        checkpointer.start()
        // When more of them change, and the log has saved that
        _ = rig.ask(.put("more", String(repeating: "x", count: 100_000)))
        let writer = logWriter(rig, for: checkpointer)
        defer { writer.stop() }
        checkpointer.resume()
        // Then it is written; a minute is enough for any machine
        var waits = 0
        while rig.pages.checkpointState.index == 0, waits < 60_000 {
            usleep(1_000)
            waits += 1
        }
        #expect(rig.pages.checkpointState.index > 0)
        checkpointer.stop()
    }

    // They take no memory for pages. Without this, 5,000 a second make 750 MB of log before the next checkpoint.
    @Test("log: many entries that change no page trigger an early checkpoint")
    func emptyEntries() throws {
        let rig = try filled(values: 0)
        let bound = rig.log.bytes(after: 0)
        let driver = driver(rig, CheckpointPace(logBytesMax: bound))
        driver.look()
        #expect(rig.pages.checkpointState.index == 0)
        try addEmptyEntries(rig, byteCount: bound)
        let writer = logWriter(rig)
        defer { writer.stop() }
        driver.look()
        #expect(rig.pages.checkpointState == rig.pages.committedState)
    }

    // A snapshot may lie ready while the certificate that the new start needs can't be read.
    @Test(
        "log: checkpoints that are paused for a snapshot resume before the log fills the disk",
        arguments: [false, true])
    func heldCheckpoints(isSpaceShort: Bool) throws {
        let rig = try filled(values: 0)
        let bound = rig.log.bytes(after: 0)
        let driver = driver(rig, CheckpointPace(logBytesMax: bound, heldLogBytesMax: 4 * bound))
        #expect(rig.pages.holdCheckpoints())
        try addEmptyEntries(rig, byteCount: bound)
        driver.look()
        #expect(rig.pages.checkpointState.index == 0)
        if isSpaceShort {
            driver.work.setDiskFull(true)
        } else {
            try addEmptyEntries(rig, byteCount: bound)
        }
        let writer = logWriter(rig)
        defer { writer.stop() }
        driver.look()
        #expect(rig.pages.checkpointState == rig.pages.committedState)
    }

    @Test("disk full: log retained for lagging members is deleted before any checkpoint is written")
    func logIsReleased() throws {
        let rig = try filled(values: 24)
        let checkpoint = try #require(try rig.pages.beginCheckpoint())
        _ = try rig.log.append(checkpointIntent: checkpoint.intent)
        rig.settle()
        checkpoint.intentIsDurable()
        while try !checkpoint.step(pages: 1024) {}
        _ = rig.ask(.put("after", "1"))
        #expect(rig.log.firstIndex == 1)
        // Given a log that takes no intent any more
        let driver = driver(rig)
        driver.work.logFailed()
        #expect(!driver.checkpoint())
        #expect(rig.log.firstIndex == 1)
        driver.work.setDiskFull(true)
        #expect(!driver.checkpoint())
        #expect(rig.log.firstIndex > 1)
    }

    // Without this, the disk is full each time the log has grown to what is kept of it, and puts are refused for a
    // while.
    @Test("disk full: log retained for lagging members is deleted before any put is refused")
    func keptLogGoesFirst() throws {
        // Given a disk without space for all the log that would be kept
        let disk = SimulatedDisk()
        try ReplicaRig.prepareLog(disk, segmentBytes: 1 << 20)
        let rig = try ReplicaRig(disk: disk, segmentBytes: 1 << 20, retainedBytes: 16 << 20)
        rig.start()
        rig.settle()
        disk.setCapacity(disk.usedBytes + DiskSpaceMonitor.reserveBytes + 12 << 20)
        // When half a megabyte is written each second, for longer than that takes
        var generator = LeaseIDGenerator(seed: 1)
        var value = [UInt8](repeating: 0, count: 100_000)
        for second in 1...60 {
            for number in 0..<5 {
                value.withUnsafeMutableBytes { bytes in
                    for offset in stride(from: 0, to: bytes.count, by: 8) {
                        bytes.storeBytes(of: generator.next(), toByteOffset: offset, as: Int64.self)
                    }
                }
                let put = PutRequest(key: Bytes("k\(number)"), value: Bytes(value))
                guard case .response? = rig.ask(.put(put), after: 180) else {
                    Issue.record("refused in second \(second)")
                    return
                }
            }
            let compaction = CompactionRequest(revision: rig.status.published.revision)
            _ = rig.ask(.compact(compaction), after: 100)
            rig.member.checkpoints.checkSpace()
            while try !rig.checkpointStep(pages: 1024) { rig.settle() }
            try rig.log.housekeep()
        }
        // Then the disk was never full
        #expect(!rig.output.reports.contains(.diskFull(true)))
    }

    @Test("disk full: retries of a failed checkpoint write nothing to the log until space is free")
    func noVainIntents() throws {
        let rig = try filled(values: 3)
        let driver = driver(rig)
        rig.disk.setCapacity(rig.disk.usedBytes)
        let writer = logWriter(rig)
        defer { writer.stop() }
        #expect(!driver.checkpoint())
        let saved = rig.log.savedThrough
        #expect(!driver.checkpoint())
        #expect(rig.log.savedThrough == saved)
        rig.disk.setCapacity(.max)
        #expect(driver.checkpoint())
        #expect(rig.pages.checkpointState == rig.pages.committedState)
    }

    // With an attempt each second, the intents of all of them use up what the log has left.
    @Test("disk full: if free space is unknown, retries back off until there is space")
    func usedUpQuota() throws {
        let rig = try filled(values: 3)
        // Otherwise the log's other thread looks for space as well
        try rig.log.housekeep()
        let driver = driver(rig)
        rig.disk.setQuota(rig.disk.usedBytes)
        let writer = logWriter(rig)
        defer { writer.stop() }
        var attempts: [Int] = []
        for look in 0..<40 {
            let saved = rig.log.savedThrough
            #expect(!driver.checkpoint())
            if rig.log.savedThrough != saved { attempts.append(look) }
        }
        #expect(attempts == [0, 2, 5, 10, 19, 36])
        // When there is space, then the next attempt waits for its time, or until the log has found some
        rig.disk.setQuota(.max)
        #expect(!driver.checkpoint())
        driver.work.setDiskFull(false)
        #expect(driver.checkpoint())
        #expect(rig.pages.checkpointState == rig.pages.committedState)
    }

    // The replica, which has the log try again, is stopped before. Without this, the process never ends.
    @Test("stop: shutdown does not wait for log writes that are blocked by a full disk")
    func stopOnFullDisk() throws {
        let rig = try filled(values: 1)
        // Otherwise the next write may be that of a new segment
        try rig.log.housekeep()
        let checkpointer = Checkpointer(work(rig))
        let writer = logWriter(rig, for: checkpointer)
        checkpointer.start()
        // Nor does discarding what was prepared free any space.
        rig.disk.inject(.full(written: 0), onNext: .write, count: 10)
        checkpointer.stop()
        writer.stop()
        #expect(rig.pages.checkpointState.index == 0)
    }

    /// Stages a snapshot of a member's state for its next start.
    private func stageSnapshot(at rig: ReplicaRig) throws -> SnapshotInstallation {
        let staging = try SnapshotStaging.open(
            disk: rig.disk, directory: ReplicaRig.directory, base: .empty)
        let source = try rig.pages.openSnapshotSource(for: staging.baseline)
        try staging.begin(source.state)
        while let piece = try source.next(bytesMax: 1 << 20) { try staging.add(piece) }
        return .installed(try staging.finish())
    }

    // Without this, clients wait for minutes until a slow disk has all the pages that the snapshot is about to replace.
    @Test(
        "stop: a restart does not write pages that a snapshot will replace",
        arguments: [true, false])
    func stopBeforeNewNode(hasSnapshot: Bool) throws {
        let rig = try filled(values: 3)
        let content = try rig.content()
        let expected: SnapshotInstallation =
            try hasSnapshot ? stageSnapshot(at: rig) : .nothing
        let checkpointer = Checkpointer(work(rig))
        let writer = logWriter(rig, for: checkpointer)
        checkpointer.start()
        checkpointer.stop(restarts: true)
        writer.stop()
        #expect((rig.pages.checkpointState.index == 0) == hasSnapshot)

        let next = try ReplicaRig(disk: rig.disk.afterCrash(.everything), seed: 8)
        #expect(next.store.installed == expected)
        #expect(try next.content() == content)
    }

    @Test(
        "stop: a checkpoint that is being written is given up if a snapshot replaces its pages",
        arguments: [true, false])
    func givenUp(hasSnapshot: Bool) throws {
        let rig = try filled(values: 3)
        let content = try rig.content()
        let work = work(rig)
        work.begin()
        rig.settle()
        #expect(work.isIntentSaved)
        work.write(pages: 1)
        #expect(work.isRunning)
        let expected: SnapshotInstallation =
            try hasSnapshot ? stageSnapshot(at: rig) : .nothing
        work.end(restarts: true)
        while work.isRunning { work.write(pages: 1024) }
        #expect((rig.pages.checkpointState.index == 0) == hasSnapshot)

        let next = try ReplicaRig(disk: rig.disk.afterCrash(.everything), seed: 8)
        #expect(next.store.installed == expected)
        #expect(try next.content() == content)
    }

    @Test("scrub: a corrupt page is rewritten from memory if cached, else reported to the replica")
    func scrub() throws {
        let rig = try filled(values: 1)
        while try !rig.checkpointStep(pages: 1024) { rig.settle() }
        let good = rig.disk.contents("data/db")
        let pages = good.count / 4096
        rig.disk.flipBit("data/db", offset: 4096 + 9)
        let work = work(rig)
        for _ in 0..<pages { work.scrub() }
        #expect(news.corruptionErrors.isEmpty)
        #expect(rig.disk.contents("data/db") == good)

        let disk = rig.disk.afterCrash(.everything)
        disk.flipBit("data/db", offset: (pages - 1) * 4096 + 9)
        let cold = self.work(try ReplicaRig(disk: disk))
        for _ in 0..<pages { cold.scrub() }
        guard case .corruptPage(UInt32(pages), _)? = news.corruptionErrors.first else {
            Issue.record("\(news.corruptionErrors)")
            return
        }
    }
}
