// ArchiveMonitor.swift: tracks on every member how far the backup archive lags behind the cluster.
// Belongs here: merging local progress with writers' reports. Never here: sending reports, metrics (Server/Backup).
// A writer is a member that uploads to the archive: the leader, or any member that keeps a chain (log) of its own. The
// lag is the time since the archive was last known to have every change, so it grows when reports stop.

package import Etcd
package import Raft
internal import Storage

/// One member's view of the archive.
package struct ArchiveMonitor: Sendable {
    /// How often the leader and each writer report to the other members.
    package static let reportMilliseconds: UInt64 = 1000
    /// How long a report counts as current.
    private static let freshMilliseconds = 3 * reportMilliseconds
    private static let samplesMax = 64

    private let member: MemberID
    private var reports: [(member: MemberID, progress: ArchiveProgress, received: Tick)] = []
    /// The latest progress of any writer, including this member.
    private var known = ArchiveProgress.empty
    private var completeAt: Tick
    /// Samples of the revisions that this member has applied but no writer has reported as archived, oldest first.
    ///
    /// A follower that writes its own chain cannot tell that it lags behind the cluster, so other members measure that.
    private var unreported: [(revision: Int64, since: Tick)] = []
    private var isWriter = false
    /// Whether the leader is another member and sends no reports (older releases send none).
    private var leaderSendsNoReports = false
    /// Whether an archive should exist, because this member has the backup flags or the cluster has recorded one.
    package private(set) var isExpected = false
    /// True if the cluster has recorded a backup location but this member has no backup flags.
    package private(set) var lacksFlags = false

    package init(member: MemberID, now: Tick) {
        self.member = member
        completeAt = now
    }

    package mutating func receive(_ progress: ArchiveProgress, from sender: MemberID, now: Tick) {
        reports.removeAll { $0.member == sender || now.since($0.received) > Self.freshMilliseconds }
        reports.append((sender, progress, now))
        guard progress.writer == sender.rawValue, !isWriter else { return }
        known = progress
        unreported.removeAll { $0.revision <= progress.revision }
        let lag = min(progress.lagMilliseconds, now.milliseconds)
        completeAt = max(completeAt, Tick(milliseconds: now.milliseconds - lag))
    }

    /// Records that this member is writing the archive.
    ///
    /// - Parameter moment: when the archive last had all changes; nil if it has lagged since this member began writing.
    package mutating func noteWriting(_ progress: ArchiveProgress, completeAt moment: Tick?) {
        let revision = progress.hash == 0 ? known.revision : progress.revision
        isWriter = true
        isExpected = true
        leaderSendsNoReports = false
        known = progress
        lacksFlags = false
        known.writer = member.rawValue
        known.revision = revision
        if let moment { completeAt = max(completeAt, moment) }
    }

    /// Records that this member is not writing the archive.
    ///
    /// - Parameters:
    ///   - record: the cluster's archive record if this member has no backup flags, and otherwise nil.
    ///   - state: the hash and the revision of this member's database.
    package mutating func noteIdle(
        record: ArchiveRecord?, leader: MemberID?, state: (hash: UInt64, revision: Int64), now: Tick
    ) {
        lacksFlags = record?.location.isEmpty == false
        isWriter = false
        isExpected = lacksFlags || record?.hasMemberChains != false
        leaderSendsNoReports = leader != nil && !hasReports(from: leader, now: now)
        if !isExpected || leaderSendsNoReports || known.hash == state.hash { completeAt = now }
        if record?.hasMemberChains != true {
            unreported = []
        } else if state.revision > unreported.last?.revision ?? known.revision {
            if unreported.count == Self.samplesMax {
                unreported = stride(from: 0, to: Self.samplesMax, by: 2).map { unreported[$0] }
            }
            unreported.append((state.revision, now))
        }
    }

    /// Whether `sender` is this member or has reported recently; older releases, up to b88ff637, never report.
    package func hasReports(from sender: MemberID?, now: Tick) -> Bool {
        sender == member || freshReports(now).contains { $0.member == sender }
    }

    /// Sets the recovery point objective that applies until a writer reports its own.
    package mutating func assume(rpoMilliseconds: UInt64) {
        known.rpoMilliseconds = rpoMilliseconds
    }

    private func freshReports(_ now: Tick) -> [(
        member: MemberID, progress: ArchiveProgress, received: Tick
    )] {
        reports.filter { now.since($0.received) <= Self.freshMilliseconds }
    }

    package func progress(at now: Tick) -> ArchiveProgress {
        var progress = known
        progress.lagMilliseconds = now.since(completeAt)
        guard !isWriter else {
            progress.lagMilliseconds = max(progress.lagMilliseconds, known.lagMilliseconds)
            return progress
        }
        let writers = freshReports(now).filter { $0.progress.writer == $0.member.rawValue }
            .map(\.progress)
        let best = writers.min { $0.lagMilliseconds < $1.lagMilliseconds }
        progress = best ?? progress
        progress.lagMilliseconds = max(
            progress.lagMilliseconds, now.since(unreported.first?.since ?? now))
        guard best == nil else { return progress }
        progress.writer = 0
        progress.hasConflict = false
        if !isExpected { return .empty }
        if leaderSendsNoReports { progress.lagMilliseconds = 0 }
        #if SIMULATION
            if ArchiveBug.onlyWriterReportsLag.isPlanted { progress.lagMilliseconds = 0 }
        #endif
        return progress
    }
}
