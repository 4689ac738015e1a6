// ClockCheck.swift: makes an idle leader check its wall clock; a busy one checks it with each batch.
// Belongs here: reading the clocks, and the request. Never here: when a check is due (RevisionClock.swift).

internal import Etcd
internal import Machine
internal import Member
internal import Raft
internal import Storage

final class ClockCheck: Sendable {
    private let worker = Worker("clock check")

    private static let intervalMilliseconds: UInt64 = 1000

    func start(of member: MemberID, pages: PageStore, inbox: ReplicaInbox, clocks: PeerClocks) {
        worker.start { [worker] in
            let status = inbox.status
            var monitor = ClockMonitor()
            repeat {
                guard status.raft.leader == member, status.replica.incarnation != 0 else {
                    continue
                }
                let isDue = monitor.isCheckDue(clocks.read(), term: status.raft.term.rawValue) {
                    Self.newestSecond(in: pages)
                }
                if isDue { inbox.submit(.archive(ArchiveRequest(.checkClock))) }
            } while worker.wait(milliseconds: Self.intervalMilliseconds)
        }
    }

    /// Abandons the thread if its disk hangs.
    func stop() { worker.stop(withinMilliseconds: Self.intervalMilliseconds) }

    /// The newest recorded time of a revision; 0 if it cannot be read.
    private static func newestSecond(in pages: PageStore) -> Int64 {
        do throws(StorageError) {
            return try LoopStore(pages: pages) { _ in }.read { (keys, _) throws(StorageError) in
                try RevisionTimes(connection: keys.connection).span(atOrBefore: .max)?.second ?? 0
            }
        } catch {
            return 0
        }
    }
}
