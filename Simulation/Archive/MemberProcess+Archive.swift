// MemberProcess+Archive.swift: drives a leader's continuous backup from simulated events.
// Belongs here: scheduling the archiver. Never here: the archiver itself (Backup/Archive).
// Source: Server/Backup/ArchiveThread.swift.

import Storage

@testable internal import Backup
@testable import Member

extension MemberProcess {
    /// Schedules the archiver's next step, if the world has an archive.
    func continueArchive(after microseconds: UInt64 = 1) {
        guard world.setup.workloads.contains(where: \.isArchive) else { return }
        after(microseconds: microseconds) { $0.workOnArchive() }
    }

    private func workOnArchive() {
        guard let checker = world.clients.archive else {
            return continueArchive(after: .milliseconds(10))
        }
        let settings = checker.settings
        let archiver =
            archiver
            ?? Archiver(
                settings, store: checker.bucket, pages: store.pages, log: store.log,
                seed: self.settings.seed
            ) { _ in }
        self.archiver = archiver
        var hasMore = false
        if status.raft.leader == node.identity.member, status.replica.incarnation != 0 {
            do throws(ArchiveError) {
                hasMore = try archiver.step(
                    at: Archiver.StepContext(
                        now: tick, clocks: node.clocks(at: world.now), status: status)
                )
            } catch {
                if error.isFileError {
                    world.fail("archive", "\(node.name) cannot write the archive: \(error)")
                }
            }
            checkpoints.hold(
                LogHold(first: archiver.firstNeededIndex, bytesMax: 4 * world.setup.segmentBytes))
        } else {
            archiver.suspend()
            checkpoints.hold(nil)
        }
        continueArchive(
            after: hasMore ? .milliseconds(20) : .milliseconds(settings.pollMilliseconds))
    }
}

extension SimulatedNode {
    /// Reads this machine's clocks; wall clocks differ by seconds between machines, so a leader change makes time jump.
    func clocks(at moment: Moment) -> ClockReading {
        let milliseconds = Int64(moment.microseconds / 1000)
        let start = RevisionClock.plausibleSeconds.lowerBound + Int64(machine * 2 % 5)
        return ClockReading(wall: 1000 * start + milliseconds, monotonic: milliseconds)
    }
}

extension Workload {
    /// Whether this workload enables continuous backup.
    var isArchive: Bool { kind == .backup && self["rpo"] > 0 }
}
