// ReplicaInboxTests.swift: which events wake the replica, and which wait until something else does.
// Belongs here: the inbox in isolation. Never here: what a replica waits for (ClusterTests.swift).

import Storage
import Synchronization
import Testing

@testable import Member
@testable import MemberTestSupport

@Suite("inbox of the replica")
struct ReplicaInboxTests {
    /// An inbox, and how often it has asked for a turn.
    private final class Rig: Sendable {
        private let asked = Atomic(0)
        let inbox = ReplicaInbox(status: SharedStatus())

        init() {
            inbox.setWake { [unowned self] in _ = asked.wrappingAdd(1, ordering: .relaxed) }
        }

        var wakes: Int { asked.load(ordering: .relaxed) }

        /// Begins a turn; returns how many events it takes.
        func take() -> Int {
            var requests: [ReplicaRequest] = []
            var news: [ReplicaNotification] = []
            inbox.take(&requests, &news)
            return news.count
        }

        /// Ends a turn; true if another has to follow.
        func end(awaitsSaves: Bool) -> Bool {
            inbox.endTurn(coalescing: .nothing, awaitsSaves: awaitsSaves)
        }
    }

    @Test("a save that is not awaited does not wake the replica, and is taken with the next event")
    func savesWait() {
        let rig = Rig()
        #expect(rig.take() == 0)
        rig.inbox.add(.saved(LogTicket(1)))
        #expect(!rig.end(awaitsSaves: false), "it came during the turn")
        rig.inbox.add(.saved(LogTicket(2)))
        #expect(rig.wakes == 0)
        rig.inbox.add(.forwardReady(2, checksTerm: true))
        #expect(rig.wakes == 1)
        #expect(rig.take() == 3)
        #expect(!rig.end(awaitsSaves: false))
    }

    @Test("an awaited save wakes the replica, whether it comes during a turn or after it")
    func awaitedSaves() {
        let rig = Rig()
        rig.inbox.add(.saved(LogTicket(1)))
        #expect(rig.wakes == 1, "before the first turn all is awaited")
        #expect(rig.take() == 1)
        rig.inbox.add(.saved(LogTicket(2)))
        #expect(rig.end(awaitsSaves: true))
        #expect(rig.take() == 1)
        #expect(!rig.end(awaitsSaves: true))
        rig.inbox.add(.saved(LogTicket(3)))
        #expect(rig.wakes == 2)
    }

    @Test("other events, including a failed save, wake the replica after an unawaited save")
    func otherNews() {
        let rig = Rig()
        #expect(rig.take() == 0)
        rig.inbox.add(.saved(LogTicket(1)))
        rig.inbox.add(.forwardReady(2, checksTerm: true))
        #expect(rig.end(awaitsSaves: false))
        #expect(rig.take() == 2)
        #expect(!rig.end(awaitsSaves: false))
        rig.inbox.add(.logFailed(.busy(what: "the disk")))
        #expect(rig.wakes == 1)
    }
}
