// BlockageDetector.swift: notices a thread that is blocked, as in a read from a hung disk, and a starved process.
// Belongs here: distinguishing both from a busy thread. Never here: liveness (Watchdog.swift).
// A blocked replica cannot report that. It also receives the beacons, so its last assessment is the only evidence.

internal import Member
internal import NIOCore
internal import Synchronization

/// Watches the CPU time of the replica's thread and of busy disk readers; `turn` is confined to one other thread.
final class BlockageDetector {
    private final class Clock: Sendable {
        let thread = Mutex<ThreadClock?>(nil)
    }

    private static let intervalNanoseconds: UInt64 = 250_000_000
    /// How many late checks in a row show starvation, and how many punctual ones end it.
    private static let streakMin = 3

    private let clock = Clock()
    private let loop: any EventLoop
    private let status: SharedStatus
    private let changed: () -> Void
    /// Checks are counted rather than time, so that a pause of the whole process is no blockage.
    private let missedMax: Int
    private var lastTime = 0
    private var missed = 0
    /// For each pool of disk readers, the CPU time of its oldest job, and how many checks have found it unchanged.
    private var reads: [(pool: ComputePool, time: Int?, missed: Int)]
    private var streak = 0
    private var nextCheck: UInt64 = 0

    /// - Parameter timeoutMilliseconds: how long a thread must be stuck to count as blocked.
    init(
        _ loop: any EventLoop, diskPools: DiskPools, status: SharedStatus,
        timeoutMilliseconds: UInt64,
        changed: @escaping () -> Void
    ) {
        self.loop = loop
        self.status = status
        self.changed = changed
        reads = diskPools.all.map { ($0, nil, 0) }
        missedMax = Int(timeoutMilliseconds / (Self.intervalNanoseconds / 1_000_000))
        loop.execute { [clock] in clock.thread.withLock { $0 = .current } }
    }

    /// Runs the check if it is due; returns when to call again, in monotonic nanoseconds.
    func turn(now: UInt64) -> UInt64 {
        // A single node has nobody to leave its clients to, and should not wake up for nothing.
        let isAlone =
            status.raft.leadsAsSoleVoter && !status.assessment.mayDivert
            && !status.threads.isStarved && !status.threads.isReadBlocked
        if now >= nextCheck {
            // This thread does nothing else, so only the host can make it late.
            let isLate = !isAlone && now - nextCheck >= 2 * Self.intervalNanoseconds
            streak = isLate == status.threads.isStarved ? 0 : streak + 1
            if streak == Self.streakMin {
                status.threads.isStarved = isLate
                streak = 0
            }
            check()
            checkReads()
            nextCheck = now + Self.intervalNanoseconds
        }
        return isAlone ? .max : nextCheck
    }

    /// The replica goes on applying entries to cached pages, so only these threads show that reads hang.
    private func checkReads() {
        reads = reads.map { pool, previous, missed in
            // A long job on a slow disk runs a little after each page.
            let time = pool.oldestJobClock?.nanoseconds
            return (pool, time, time != nil && time == previous ? missed + 1 : 0)
        }
        status.threads.isReadBlocked = reads.contains { $0.missed >= missedMax }
    }

    private func check() {
        guard let time = clock.thread.withLock({ $0 })?.nanoseconds else { return }
        let hasRun = time != lastTime
        lastTime = time
        missed = hasRun || !status.assessment.mayDivert ? 0 : missed + 1
        // A thread that is merely idle runs this.
        if missed == 1 { loop.execute {} }
        guard status.threads.isReplicaBlocked != (missed >= missedMax) else { return }
        status.threads.isReplicaBlocked.toggle()
        changed()
    }
}
