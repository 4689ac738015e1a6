// ArchiveChecker.swift: restores from the continuous backup while it is being written.
// Belongs here: checking that every base (a copy of all pages) and log entry restores to a state that the cluster had,
// and that the archive is complete at the end. Never here: writing the archive (MemberProcess+Archive.swift).

@testable internal import Backup
@testable import Member
@testable import Storage

/// Owns the bucket of a world, and replays the archive at random intervals.
final class ArchiveChecker: SimulatedClient {
    let bucket: SimulatedBucket
    let settings: ArchiverSettings
    let isBusy = false
    private unowned(unsafe) let world: World
    private let interval: UInt64
    private var random: RandomStream
    private var isStopped = false

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        interval = workload["every"]
        random = world.clients.randomStream(of: number)
        bucket = SimulatedBucket(world: world, random: RandomStream(seed: random.next(), .clients))
        // Small limits, so that a short run creates and prunes many bases, and batches span files.
        var settings = ArchiverSettings(
            rpoMilliseconds: max(10, workload["rpo"] / 1000),
            retentionSeconds: Int64(random.within(2...12)))
        settings.segmentBytes = 1 << Int(random.within(9...16))
        settings.partPages = Int(random.within(2...16))
        settings.logBytesPerBaseMin = 0
        self.settings = settings
    }

    func start() {
        world.schedule(after: random.heavyTail(mean: interval)) { [self] in
            guard !isStopped else { return }
            bucket.hasFaults = false
            _ = replayAll()
            bucket.hasFaults = true
            start()
        }
    }

    func stop() {
        isStopped = true
        bucket.hasFaults = false
    }

    /// Requires the archive of a healed, idle cluster to reach the final revision.
    func checkFinalRevision() {
        let limit = world.now.after(microseconds: world.setup.livenessMicroseconds)
        while world.failure == nil, case let reached = replayAll(), reached != world.finalRevision {
            guard world.now < limit else {
                return world.fail(
                    "archive",
                    "the archive ends at revision \(reached ?? 0), not \(world.finalRevision)")
            }
            world.run(until: world.now.after(microseconds: .seconds(2)))
        }
    }

    /// Restores each base and replays the log up to the end of the next base, or to the end of the base's chain.
    ///
    /// - Returns: the last revision of the newest chain that has a base; nil if there is none or a restore fails.
    private func replayAll() -> Int64? {
        do throws(ArchiveError) {
            var newest: Int64?
            for chain in try ArchiveChain.list(in: bucket).newestFirst {
                var reached: Int64?
                for (position, base) in chain.bases.enumerated() {
                    reached = try replay(
                        base, of: chain, until: chain.bases.dropFirst(position + 1).first)
                }
                try checkTimes(of: chain)
                newest = newest ?? reached
            }
            return newest
        } catch {
            world.fail("archive", "a restore fails: \(error)")
            return nil
        }
    }

    private func replay(_ base: BaseName, of chain: ArchiveChain, until next: BaseName?)
        throws(ArchiveError) -> Int64
    {
        // A small cache forces pages to be written back and reread.
        let replay = try ArchiveReplay(
            base, of: chain, in: bucket, into: try scratchFile(), cachedPages: 8)
        try replay.loadBase()
        while !(next.map(replay.hasPassed) ?? false), try replay.peek() != nil {
            try replay.applyNext()
            guard let committedHash = world.invariants.hash(at: replay.applied),
                try replay.flush() != committedHash
            else { continue }
            throw .corrupt(
                file: chain.name.path,
                reason: "entry \(replay.applied) is not the one that was committed")
        }
        try replay.flush()
        return replay.revision
    }

    /// Creates a file on a separate, fault-free disk.
    private func scratchFile() throws(ArchiveError) -> any DiskFile {
        let disk = SimulatedDisk(random: RandomStream(seed: 0, .disk), counter: world.faults)
        do throws(DiskError) {
            try disk.createDirectory("scratch")
            return try disk.open("scratch/db", create: true)
        } catch {
            throw .storage(.disk(error))
        }
    }

    /// Checks that timestamps never decrease as revisions increase, although the leaders' clocks differ.
    private func checkTimes(of chain: ArchiveChain) throws(ArchiveError) {
        let ends = chain.segments.map(\.end)
        guard
            zip(ends, ends.dropFirst()).contains(where: {
                $0.revision < $1.revision && $0.second > $1.second
            })
        else { return }
        throw .corrupt(file: chain.name.path, reason: "its times decrease")
    }
}
