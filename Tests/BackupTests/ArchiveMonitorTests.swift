// ArchiveMonitorTests.swift: the lag that a member reports while another member writes the archive.
// Belongs here: reports that are late, missing or stale. Never here: the lag in real clusters (OperatorModel.swift).

import Etcd
import Member
import Raft
import Storage
import Testing

@testable import Backup
@testable import MemberTestSupport

@Suite struct ArchiveMonitorTests {
    private let writer: MemberID = 2
    private let leader: MemberID = 3

    private func at(_ second: UInt64) -> Tick { Tick(milliseconds: second * 1000) }

    private func report(revision: Int64) -> ArchiveProgress {
        .with {
            $0.writer = writer.rawValue
            $0.revision = revision
            $0.hash = UInt64(revision)
        }
    }

    @Test("archive: a follower that falls behind while it writes the only chain shows as lag")
    func stalledWriter() {
        var monitor = ArchiveMonitor(member: leader, now: at(0))
        let record = ArchiveRecord.with { $0.hasMemberChains = true }
        for second: UInt64 in 1...31 {
            monitor.receive(report(revision: 5), from: writer, now: at(second))
            monitor.noteIdle(record: record, leader: leader, state: (9, 9), now: at(second))
        }
        #expect(monitor.progress(at: at(31)).lagMilliseconds == 30_000)
        monitor.receive(report(revision: 9), from: writer, now: at(32))
        #expect(monitor.progress(at: at(32)).lagMilliseconds == 0)
    }

    @Test("archive: the lag stays when a writer that is far behind advances a little, or stops")
    func slowWriter() {
        var monitor = ArchiveMonitor(member: leader, now: at(0))
        let record = ArchiveRecord.with { $0.hasMemberChains = true }
        for second: UInt64 in 1...50 {
            monitor.receive(report(revision: Int64(second / 10)), from: writer, now: at(second))
            monitor.noteIdle(
                record: record, leader: leader, state: (second, Int64(second)), now: at(second))
        }
        #expect(monitor.progress(at: at(50)).lagMilliseconds == 44_000)
        #expect(monitor.progress(at: at(60)).lagMilliseconds == 54_000)
    }

    @Test("archive: the time under a leader that sends no reports does not count as lag afterward")
    func olderLeader() {
        var monitor = ArchiveMonitor(member: 1, now: at(0))
        monitor.noteIdle(record: nil, leader: leader, state: (9, 9), now: at(60))
        #expect(!monitor.hasReports(from: leader, now: at(60)))
        monitor.noteIdle(record: nil, leader: nil, state: (9, 9), now: at(61))
        #expect(monitor.progress(at: at(61)).lagMilliseconds == 1000)
    }

    @Test("archive: a member's own objective applies until a writer reports one")
    func objective() {
        var monitor = ArchiveMonitor(member: 1, now: at(0))
        monitor.assume(rpoMilliseconds: 3_600_000)
        monitor.noteIdle(record: nil, leader: nil, state: (9, 9), now: at(1))
        #expect(monitor.progress(at: at(1)).rpoMilliseconds == 3_600_000)
        var reported = report(revision: 9)
        reported.rpoMilliseconds = 5000
        monitor.receive(reported, from: writer, now: at(2))
        #expect(monitor.progress(at: at(2)).rpoMilliseconds == 5000)
    }
}
