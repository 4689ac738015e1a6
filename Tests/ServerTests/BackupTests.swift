// BackupTests.swift: backups of a store without a server: when they are made, what they leave, how they end.
// Belongs here: BackupScheduler, BackupWriter. Never here: names (OfflineCommandTests), whole servers
// (Tests/Conformance).

import Foundation
import Glibc
import SimulationDisk
import Storage
import Synchronization
import Testing

@testable import Backup
@testable import Machine
@testable import Member
@testable import Offline
@testable import Server
@testable import Settings

@Suite struct BackupTests {
    private static let identity = Identity(clusterID: 0xc1, memberID: 7)
    private static let incarnation: UInt64 = 0xf1

    /// A small store, and a directory for its backups that goes with it.
    private final class Rig {
        private let store: OpenedStore
        var pages: PageStore { store.pages }
        let folder = NSTemporaryDirectory() + "martlet-\(UUID().uuidString)"
        let lines = LoggedLines()
        let metrics: BackupMetrics

        init() throws {
            var registry = MetricRegistry()
            metrics = BackupMetrics(&registry)
            let disk = SimulatedDisk()
            let segmentBytes = 64 << 10
            // It holds the directory as long as it lives.
            do {
                let builder = try StoreBuilder(path: "data", disk: disk, segmentBytes: segmentBytes)
                let cluster = NewCluster(members: [], identity: BackupTests.identity)
                try builder.write { (connection) throws(StorageError) in
                    try Schema.create(on: connection)
                    try cluster.write(on: connection)
                    try MetaTable(connection: connection).set(
                        .incarnation, to: Int64(BackupTests.incarnation))
                }
                try builder.finish(cluster.stored, seed: 1)
            }
            store = try OpenedStore(
                directory: DataDirectory(path: "data", disk: disk), disk: disk, seed: 1,
                segmentBytes: segmentBytes)
            try FileManager.default.createDirectory(
                atPath: folder, withIntermediateDirectories: false)
        }

        deinit {
            do {
                try FileManager.default.removeItem(atPath: folder)
            } catch {
                Issue.record("\(error)")
            }
        }

        func writer(
            stopping: StopSignal = StopSignal(), dataDirectory: String = "/proc",
            disk: any Disk = PosixDisk()
        ) -> BackupWriter {
            BackupWriter(
                pages: pages, directory: folder, dataDirectory: dataDirectory,
                identity: BackupTests.identity, bytesPerSecond: nil, disk: disk, stopping: stopping)
        }

        /// One that keeps a single backup, and makes them each hour.
        func scheduler(
            disk: any Disk = PosixDisk(), isOwnTurn: @escaping @Sendable () -> Bool = { true }
        ) -> BackupScheduler {
            BackupScheduler(
                settings: BackupSettings(directory: folder, interval: .seconds(3600), keep: 1),
                identity: BackupTests.identity, pages: pages, dataDirectory: "/proc", disk: disk,
                metrics: metrics, logger: lines.logger, isDesignatedWriter: isOwnTurn)
        }

        /// Commits a change, and folds it into the database file.
        func change() throws {
            let connection = try pages.openWriter()
            try connection.execute("BEGIN IMMEDIATE")
            try connection.execute("CREATE TABLE more(a)")
            try connection.execute("COMMIT")
            let state = pages.committedState
            _ = try pages.encode(header: state.header)
            pages.seal(index: state.index + 1, term: state.term)
            pages.publish(through: state.index + 1, term: state.term)
            try pages.checkpointWithoutLog()
        }

        /// Puts a file there by the name of a backup that was made some time ago; returns when.
        @discardableResult
        func plant(secondsAgo: Int64, suffix: String = "") throws -> Int64 {
            let time = WallTime.now().millisecondsSince1970 / 1000 - secondsAgo
            let file = "\(folder)/\(name(at: time))\(suffix)"
            try Data().write(to: URL(fileURLWithPath: file))
            return time
        }

        func name(
            at seconds: Int64, revision: Int64 = 1, incarnation: UInt64 = BackupTests.incarnation
        ) -> String {
            BackupName(
                clusterID: BackupTests.identity.clusterID,
                at: WallTime(millisecondsSince1970: seconds * 1000), revision: revision,
                incarnation: incarnation
            ).text
        }

        var files: [String] {
            get throws { try FileManager.default.contentsOfDirectory(atPath: folder).sorted() }
        }
    }

    private final class Turn: Sendable {
        let isOwn = Atomic(false)
    }

    @Test("backup: none is made on the data disk if it would leave too little space for writes")
    func space() throws {
        let rig = try Rig()
        let disk = SimulatedDisk()
        let backup: UInt64 = 1 << 30
        disk.setCapacity(backup + BackupWriter.storeReserveBytes - 1)
        try rig.writer(disk: disk).checkSpace(for: backup)
        #expect(throws: BackupError.self) {
            try rig.writer(dataDirectory: rig.folder, disk: disk).checkSpace(for: backup)
        }
        disk.setCapacity(backup + BackupWriter.storeReserveBytes)
        try rig.writer(dataDirectory: rig.folder, disk: disk).checkSpace(for: backup)
    }

    // After a restore a cluster has another ID. Its old backups stay, and leave no space for new ones unless the user
    // is warned.
    @Test("backup: when the disk is full, the number of backups from other clusters is reported")
    func foreignBackups() throws {
        let rig = try Rig()
        for cluster in [BackupTests.identity.clusterID, 0xc2, 0xc3] {
            let name = BackupName(
                clusterID: cluster, at: .now(), revision: 1, incarnation: BackupTests.incarnation)
            try Data().write(to: URL(fileURLWithPath: "\(rig.folder)/\(name.text)"))
        }
        do {
            try rig.writer().checkSpace(for: 1 << 60)
            Issue.record("there is space")
        } catch {
            #expect("\(error)".contains("2 of the backups there belong to other clusters"))
        }
    }

    // Without this, its own pace makes it last so long that its pages take too much memory, and it is given up.
    @Test("backup: throttling stops once the backup pins many pages in memory")
    func hurry() throws {
        let rig = try Rig()
        let stopping = StopSignal()
        let done = StopSignal()
        // Otherwise a failure would last for hours.
        let end = SystemThread("test") {
            if done.pause(until: MonotonicClock.nanoseconds + 60_000_000_000) { stopping.trigger() }
        }
        defer {
            done.trigger()
            end.join()
        }
        let writer = BackupWriter(
            pages: rig.pages, directory: rig.folder, dataDirectory: "/proc",
            identity: BackupTests.identity, bytesPerSecond: 1, stopping: stopping,
            pacedOverlayBytesMax: 0)
        var isChanged = false
        let copy = try writer.copyState { _ in
            guard !isChanged else { return }
            isChanged = true
            do { try rig.change() } catch { Issue.record("\(error)") }
        }
        #expect(copy.byteCount > 1_000)
    }

    /// Of the calling thread.
    private static func niceness() -> Int32 {
        getpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0)
    }

    // With the lowest priority, it makes the store wait for the locks that it holds.
    @Test("backup: its thread has the priority of all others")
    func priority() throws {
        let rig = try Rig()
        let usual = Self.niceness()
        let turn = Turn()
        let looked = StopSignal()
        let scheduler = rig.scheduler {
            turn.isOwn.store(Self.niceness() == usual, ordering: .relaxed)
            looked.trigger()
            return false
        }
        scheduler.start()
        #expect(!looked.pause(until: MonotonicClock.nanoseconds + 60_000_000_000))
        scheduler.stop()
        let isOwn = turn.isOwn.load(ordering: .relaxed)
        #expect(isOwn)
    }

    @Test("backup: once the pages are copied, their state is not pinned any more")
    func pin() throws {
        let rig = try Rig()
        /// How many copies could begin now.
        func freeReaderSlots() -> Int {
            var readers: [SnapshotReader] = []
            while true {
                do throws(StorageError) {
                    readers.append(try rig.pages.openSnapshot())
                } catch {
                    return readers.count
                }
            }
        }
        let before = freeReaderSlots()
        let writer = rig.writer()
        let copy = try writer.copyState()
        #expect(freeReaderSlots() == before)
        #expect(try writer.finish(copy).name == copy.name)
        #expect(try rig.files == [copy.name.text])
    }

    @Test("backup: shutdown does not wait for verification, and removes the unfinished backup")
    func stopWhileChecking() throws {
        let rig = try Rig()
        let stopping = StopSignal()
        let writer = rig.writer(stopping: stopping)
        func stopBetween() throws {
            let copy = try writer.copyState()
            stopping.trigger()
            _ = try writer.finish(copy)
        }
        do {
            try stopBetween()
            Issue.record("it was finished")
        } catch BackupError.stopped {}
        #expect(try rig.files.isEmpty)
    }

    @Test("backup: the stop signal interrupts SQLite's check, even if it was triggered earlier")
    func stopSQLite() throws {
        let rig = try Rig()
        let name = try rig.writer().write().name.text
        let image = try MartletImage(SnapshotFile(path: "\(rig.folder)/\(name)").file)
        let stopping = StopSignal()
        try image.verify(until: stopping)
        stopping.trigger()
        #expect(throws: CommandError.self) { try image.verify(until: stopping) }
        // Of the signal nothing is left behind.
        try image.verify()
    }

    @Test("backup: a failure to delete an old backup does not trigger an immediate new one")
    func unremovable() throws {
        let rig = try Rig()
        let old = "\(rig.folder)/\(rig.name(at: 1_000_000_000))"
        try FileManager.default.createDirectory(
            atPath: "\(old)/full", withIntermediateDirectories: true)
        try rig.plant(secondsAgo: 10_000)
        let scheduler = rig.scheduler()
        scheduler.backUpIfDue()
        #expect(rig.metrics.successes.value == 1 && rig.metrics.failures.value == 0)
        #expect(scheduler.due > MonotonicClock.nanoseconds + 3_500 * 1_000_000_000)
        // The other one was removed all the same.
        #expect(try rig.files.count == 2)
    }

    @Test("backup: the next member to back up continues from the newest backup in the directory")
    func turns() throws {
        let rig = try Rig()
        let turn = Turn()
        let scheduler = rig.scheduler { turn.isOwn.load(ordering: .relaxed) }
        scheduler.backUpIfDue()
        // Another member makes one.
        let made = try rig.plant(secondsAgo: 600)
        turn.isOwn.store(true, ordering: .relaxed)
        scheduler.backUpIfDue()
        #expect(rig.metrics.successes.value == 0)
        #expect(rig.metrics.lastSeconds.value == Double(made))
        let left = Int64(scheduler.due) - Int64(MonotonicClock.nanoseconds)
        #expect((2_900...3_000).contains(left / 1_000_000_000))
    }

    // Without this, a cluster that comes up empty, for its disk is not mounted, removes the backups of all that is on
    // it.
    @Test("backup: backups from another incarnation of the cluster are kept and reported")
    func otherBeginning() throws {
        let rig = try Rig()
        let time: Int64 = 1_000_000_000
        // Given one of another incarnation, and two of an older release: with more than this cluster has, and without
        let kept = [
            rig.name(at: time, revision: 1_000, incarnation: 0xf2),
            rig.name(at: time + 1, revision: 1_000, incarnation: 0),
        ]
        let old = [rig.name(at: time + 2, incarnation: 0), rig.name(at: time + 3)]
        for name in kept + old {
            try Data().write(to: URL(fileURLWithPath: "\(rig.folder)/\(name)"))
        }
        // When a backup is made, and one kept
        rig.scheduler().backUpIfDue()
        // Then only this cluster's backups were deleted
        #expect(rig.metrics.successes.value == 1)
        let files = try rig.files
        #expect(files.count == 3 && Array(files.prefix(2)) == kept)
        #expect(!old.contains { files.contains($0) })
        let warnings = rig.lines.all.filter { $0.contains("another incarnation") }
        #expect(warnings.count == 1 && warnings.first?.contains("count=2") == true)
    }

    @Test("backup: a future-dated backup defers the next by at most one interval")
    func future() throws {
        let rig = try Rig()
        try rig.plant(secondsAgo: -1_000_000)
        let scheduler = rig.scheduler()
        scheduler.backUpIfDue()
        #expect(scheduler.due <= MonotonicClock.nanoseconds + 3_600 * 1_000_000_000)
    }

    @Test("backup: unfinished ones of other members stay, unless they are older than all others")
    func unfinished() throws {
        let rig = try Rig()
        try rig.plant(secondsAgo: 10_000)
        try rig.plant(secondsAgo: 500, suffix: ".7.part")
        let under = try rig.plant(secondsAgo: 5_000, suffix: ".8.part")
        try rig.plant(secondsAgo: 20_000, suffix: ".8.part")
        try rig.writer().prepare()
        #expect(try rig.files.count == 2)
        #expect(try rig.files.last == rig.name(at: under) + ".8.part")
    }

    @Test("backup: another member's running backup stays, although a later one has finished first")
    func overtaken() throws {
        let rig = try Rig()
        try rig.plant(secondsAgo: 10, suffix: ".8.part")
        try rig.plant(secondsAgo: 5)
        try rig.writer().prepare()
        #expect(try rig.files.count == 2)
    }

    // If the server of a network disk is gone, old pages fill the memory without this, until followers take no more
    // entries.
    @Test("backup: pages are reclaimed from a backup whose disk hangs, and that is reported once")
    func hangingWrite() throws {
        let rig = try Rig()
        let disk = HangingDisk()
        defer { disk.goesOn.trigger() }
        let scheduler = rig.scheduler(disk: disk)
        let thread = SystemThread("test") { scheduler.backUpIfDue() }
        try #require(!disk.hangs.pause(until: MonotonicClock.nanoseconds + 60_000_000_000))
        let pinned = rig.pages.committedState.index
        try rig.change()
        scheduler.abortIfTooSlow()
        #expect(rig.pages.statistics().oldestPinnedIndex == pinned)
        #expect(rig.metrics.failures.value == 0)

        scheduler.abortIfTooSlow(overlayBytesMax: 0)
        #expect(rig.pages.statistics().oldestPinnedIndex == pinned + 1)
        #expect(rig.metrics.failures.value == 1)
        disk.goesOn.trigger()
        thread.join()
        #expect(rig.metrics.failures.value == 1 && rig.metrics.successes.value == 0)
        #expect(try rig.files.isEmpty)
    }

    // Without this, the process never ends.
    @Test("backup: a stop does not wait for a disk that hangs, but the successor does")
    func stopWhileHanging() throws {
        let rig = try Rig()
        let disk = HangingDisk()
        defer { disk.goesOn.trigger() }
        let scheduler = rig.scheduler(disk: disk)
        scheduler.start()
        try #require(!disk.hangs.pause(until: MonotonicClock.nanoseconds + 60_000_000_000))
        scheduler.stop(withinMilliseconds: 1)

        let next = rig.scheduler()
        next.start()
        // Its first check comes after a second.
        let never = StopSignal()
        #expect(never.pause(until: MonotonicClock.nanoseconds + 1_500_000_000))
        #expect(rig.metrics.successes.value == 0)
        disk.goesOn.trigger()
        let end = MonotonicClock.nanoseconds + 60_000_000_000
        while rig.metrics.successes.value == 0, MonotonicClock.nanoseconds < end {
            #expect(never.pause(until: MonotonicClock.nanoseconds + 10_000_000))
        }
        next.stop()
        #expect(rig.metrics.successes.value == 1 && rig.metrics.failures.value == 0)
        #expect(try rig.files.count == 1)
    }
}

/// A disk whose writes block until the test releases them.
private final class HangingDisk: Disk {
    private let disk = PosixDisk()
    /// Triggered by the first write.
    let hangs = StopSignal()
    let goesOn = StopSignal()

    func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        HangingFile(file: try disk.open(path, create: create), disk: self)
    }

    func exists(_ path: String) throws(DiskError) -> Bool { try disk.exists(path) }
    func list(_ directory: String) throws(DiskError) -> [String] { try disk.list(directory) }
    func createDirectory(_ path: String) throws(DiskError) { try disk.createDirectory(path) }
    func remove(_ path: String) throws(DiskError) { try disk.remove(path) }
    func rename(_ from: String, to: String) throws(DiskError) { try disk.rename(from, to: to) }
    func syncDirectory(_ path: String) throws(DiskError) { try disk.syncDirectory(path) }
    func freeBytes(_ path: String) throws(DiskError) -> UInt64 { try disk.freeBytes(path) }
    func lock(_ path: String) throws(DiskError) -> any DiskLock { try disk.lock(path) }
}

private final class HangingFile: DiskFile {
    private let file: any DiskFile
    private let disk: HangingDisk

    init(file: any DiskFile, disk: HangingDisk) {
        self.file = file
        self.disk = disk
    }

    var path: String { file.path }

    func size() throws(DiskError) -> UInt64 { try file.size() }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        try file.read(into: buffer, at: offset)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        disk.hangs.trigger()
        _ = disk.goesOn.pause(until: .max)
        try file.write(bytes, at: offset)
    }

    func truncate(to size: UInt64) throws(DiskError) { try file.truncate(to: size) }
    func sync() throws(DiskError) { try file.sync() }
}
