// ArchiveMonitor.swift: how far the archive lags, as any member can tell.
// Belongs here: combining a member's own progress with what the writers report. Never here: sending reports, metrics
// (Server/Backup).
// The lag is the time since the archive was last known to be complete, so silence makes it grow.

package import Etcd
internal import Storage

/// One member's view of the archive.
package struct ArchiveMonitor: Sendable {
    /// How often the leader and each writer report to the other members.
    package static let reportMilliseconds: UInt64 = 1000
    /// A report stands for the present this long.
    private static let freshMilliseconds = 3 * reportMilliseconds

    private let member: UInt64
    private var reports: [(member: UInt64, progress: ArchiveProgress, received: Tick)] = []
    /// The last that was heard from any writer, this member included.
    private var known = ArchiveProgress.empty
    private var completeAt: Tick
    private var isWriter = false
    /// Whether the leader is another member that sends no reports, as older releases do.
    private var leaderSendsNoReports = false
    /// Whether this member has the backup flags, or the cluster has recorded an archive.
    package private(set) var isExpected = false
    /// Whether the leaders are expected to archive, and this member could not.
    package private(set) var lacksFlags = false

    package init(member: UInt64, now: Tick) { (self.member, completeAt) = (member, now) }

    /// Takes the report of another member.
    package mutating func receive(_ progress: ArchiveProgress, from sender: UInt64, now: Tick) {
        reports.removeAll { $0.member == sender || now.since($0.received) > Self.freshMilliseconds }
        reports.append((sender, progress, now))
        guard progress.writer == sender, !isWriter else { return }
        known = progress
        let lag = min(progress.lagMilliseconds, now.milliseconds)
        completeAt = max(completeAt, Tick(milliseconds: now.milliseconds - lag))
    }

    /// Notes that this member writes the archive.
    ///
    /// - Parameter moment: when its archive last had all changes; nil if not in this turn.
    package mutating func noteWriting(_ progress: ArchiveProgress, completeAt moment: Tick?) {
        let revision = progress.hash == 0 ? known.revision : progress.revision
        (isWriter, isExpected, leaderSendsNoReports, known) = (true, true, false, progress)
        (known.writer, known.revision) = (member, revision)
        if let moment { completeAt = max(completeAt, moment) }
    }

    /// Notes that it does not.
    ///
    /// - Parameters:
    ///   - record: the cluster's record if this member has no backup flags, and otherwise nil.
    ///   - hash: of its database.
    package mutating func noteIdle(record: ArchiveRecord?, leader: UInt64, hash: UInt64, now: Tick)
    {
        lacksFlags = record?.location.isEmpty == false
        (isWriter, isExpected) = (false, lacksFlags || record?.hasMemberChains != false)
        leaderSendsNoReports = leader != 0 && !hasReports(from: leader, now: now)
        if !isExpected || leaderSendsNoReports || known.hash == hash { completeAt = now }
    }

    /// Whether a member is this one or has reported recently, which releases up to b88ff637 never do.
    package func hasReports(from sender: UInt64, now: Tick) -> Bool {
        sender == member || freshReports(now).contains { $0.member == sender }
    }

    /// Sets the objective that applies until a writer reports its own.
    package mutating func assume(rpoMilliseconds: UInt64) {
        known.rpoMilliseconds = rpoMilliseconds
    }

    private func freshReports(_ now: Tick) -> [(member: UInt64, progress: ArchiveProgress, received: Tick)]
    {
        reports.filter { now.since($0.received) <= Self.freshMilliseconds }
    }

    /// The state of the archive now.
    package func progress(at now: Tick) -> ArchiveProgress {
        var progress = known
        progress.lagMilliseconds = now.since(completeAt)
        guard !isWriter else {
            progress.lagMilliseconds = max(progress.lagMilliseconds, known.lagMilliseconds)
            return progress
        }
        let writers = freshReports(now).filter { $0.progress.writer == $0.member }.map(\.progress)
        if let best = writers.min(by: { $0.lagMilliseconds < $1.lagMilliseconds }) { return best }
        (progress.writer, progress.hasConflict) = (0, false)
        if !isExpected { return .empty }
        if leaderSendsNoReports { progress.lagMilliseconds = 0 }
        #if SIMULATION
            if ArchiveBug.onlyWriterReportsLag.isPlanted { progress.lagMilliseconds = 0 }
        #endif
        return progress
    }
}
