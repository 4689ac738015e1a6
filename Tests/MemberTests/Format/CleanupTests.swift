// CleanupTests.swift: when the cleanup of stale bases runs, how fast, and that it ends.
// Belongs here: its schedule across restarts and wrong clocks. Never here: which rows it rewrites (StorageTests),
// leader changes between processes (test_cleanup.py).

import SimulationDisk
import Synchronization
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Storage

/// A single-node cluster whose wall clock outlives its processes.
private final class CleanupRig {
    private final class WallClock: Sendable {
        let milliseconds = Mutex<Int64>(1_800_000_000_000)
    }

    static let keyCount = 20
    static let keysPerStep = 4
    private static let value: [UInt8] = (0..<UInt64(ValueRewriting.pacedStepBytes / keysPerStep))
        .map {
            (number: UInt64) -> UInt8 in
            let mixed: UInt64 = number &* number &* 0x9e37_79b9_7f4a_7c15
            return 48 + UInt8(mixed >> 58)
        }

    private(set) var rig: ReplicaRig
    private let clock: WallClock
    private let adjust: (inout ReplicaSettings) -> Void
    private var version: UInt8 = 0

    /// Starts with a stale base for each key.
    init() throws {
        let clock = WallClock()
        let adjust: (inout ReplicaSettings) -> Void = { settings in
            settings.executor.acceptedFormat = .newest
            settings.readClocks = {
                ClockReading(wall: clock.milliseconds.withLock { $0 }, monotonic: 0)
            }
        }
        self.clock = clock
        self.adjust = adjust
        rig = try ReplicaRig.started(adjust)
        update()
        updateAndCompact()
    }

    func update() {
        version += 1
        for key in 0..<Self.keyCount {
            rig.send(.put(PutRequest(key: Bytes("k\(key)"), value: Bytes(Self.value + [version]))))
        }
        rig.settle()
    }

    func sendCompaction() {
        rig.send(.compact(CompactionRequest(revision: rig.status.published.revision)))
    }

    /// Takes less time than the pause between two steps.
    func updateAndCompact() {
        update()
        sendCompaction()
        for _ in 0..<5 { wait(milliseconds: 10) }
    }

    func wait(milliseconds: Int) {
        clock.milliseconds.withLock { $0 += Int64(milliseconds) }
        rig.settle(after: UInt64(milliseconds))
    }

    func stepClock(hours: Int64) { clock.milliseconds.withLock { $0 += hours * 3_600_000 } }

    func wait(hours: Int) { wait(milliseconds: hours * 3_600_000) }

    func wait(steps: Int) {
        for _ in 0..<steps { wait(milliseconds: ValueRewriting.pacedStepMilliseconds) }
    }

    func restart() throws {
        rig = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), adjust)
        rig.start()
        rig.settle()
    }

    func count(_ rows: String = "value_stale") throws -> Int {
        let count = try LoopStore(pages: rig.pages) { _ in }.read {
            (reader, _) throws(StorageError) in
            try reader.connection.integer("SELECT count(*) FROM \(rows)")
        }
        return Int(count ?? -1)
    }

    /// For each cleanup that this process has finished, whether it was requested.
    var finished: [Bool] {
        rig.output.reports.compactMap { event -> Bool? in
            guard case .cleanedUp(let wasRequested) = event else { return nil }
            return wasRequested
        }
    }
}

@Suite struct CleanupTests {
    private let all = CleanupRig.keyCount
    private let step = CleanupRig.keysPerStep

    @Test("it runs once a day, however often the member restarts", arguments: [false, true])
    func daily(restarts: Bool) throws {
        let member = try CleanupRig()
        for _ in 0..<2 {
            for hours in [1, 22] {
                member.wait(hours: hours)
                if restarts { try member.restart() }
                member.wait(steps: 10)
                #expect(try member.count() == all)
            }
            member.wait(hours: 1)
            member.wait(steps: 10)
            #expect(try member.count() == 0 && member.count("value_base") == all)
            #expect(try member.count("value_base JOIN cur USING (rev)") == all)
            member.updateAndCompact()
        }
    }

    @Test("it takes small steps with pauses, and the next leader continues it")
    func paced() throws {
        let member = try CleanupRig()
        member.wait(hours: 24)
        member.wait(milliseconds: ValueRewriting.pacedStepMilliseconds - 1)
        #expect(try member.count() == all - step)
        member.wait(milliseconds: 1)
        #expect(try member.count() == all - 2 * step)
        try member.restart()
        #expect(try member.count() == all - 3 * step)
        member.wait(steps: 3)
        #expect(try member.count() == 0 && member.finished == [false])
    }

    @Test("it ends although each base that it makes is stale before the next step")
    func ends() throws {
        let member = try CleanupRig()
        member.wait(hours: 24)
        for _ in 0..<all / step {
            member.updateAndCompact()
            member.wait(steps: 1)
        }
        #expect(try member.count() == all && member.finished == [false])
        #expect(try member.count("value_base WHERE rev >> 20 <= \(1 + all)") == 0)
    }

    @Test(
        "a defragmentation waits for the compaction, and then replaces all stale bases at once",
        arguments: [0, 24])
    func requested(afterHours hours: Int) throws {
        let member = try CleanupRig()
        member.wait(hours: hours)
        member.update()
        member.sendCompaction()
        member.rig.send(.defragment)
        member.wait(steps: 3)
        #expect(try member.count() == 0 && member.finished == [true])
        // The next one is paced again.
        member.updateAndCompact()
        member.wait(hours: 24)
        #expect(try member.count() == all - step)
    }

    @Test("its end is reported only once that is committed")
    func reported() throws {
        let member = try CleanupRig()
        member.rig.send(.defragment)
        for _ in 0..<3 { member.rig.turn(after: 20) }
        #expect(member.finished == [])
        member.wait(steps: 3)
        #expect(member.finished == [true])
    }

    @Test("a clock that is set after the start counts from the next compaction")
    func lateClock() throws {
        let member = try CleanupRig()
        member.stepClock(hours: 24)
        member.updateAndCompact()
        member.wait(steps: 10)
        #expect(member.finished == [false])
    }

    @Test("a clock that is set back does not postpone it")
    func clockSetBack() throws {
        let member = try CleanupRig()
        member.wait(hours: 12)
        member.stepClock(hours: -23)
        member.updateAndCompact()
        member.wait(hours: 12)
        member.wait(steps: 10)
        #expect(member.finished == [false])
    }

    @Test("a stored time postpones it by one interval at most, and an outvoted clock is corrected")
    func wrongClocks() {
        func secondsLeft(after last: Int64, peers: [Int64] = []) -> UInt64 {
            var timer = CleanupTimer(intervalSeconds: 100) {
                ClockReading(wall: 1_000_000, monotonic: 0, peerOffsets: peers)
            }
            let now = Tick(milliseconds: 5000)
            timer.readClock(now: now)
            return timer.due(after: last).since(now) / 1000
        }
        let times: [Int64] = [0, 900, 970, 1000, 1099, 1100]
        #expect(times.map { secondsLeft(after: $0) } == [0, 0, 70, 100, 100, 0])
        #expect(secondsLeft(after: 4970, peers: [5_000_000, 5_000_000]) == 70)
    }
}
