// PendingSavesTests.swift: messages wait for their save, and a slow disk is distinguished from a busy one.
// Belongs here: the rules alone. Never here: disks (ClusterDiskTests.swift).
// Source: Architecture.md, "Invariants", 2.

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct PendingSavesTests {
    private static func saves(_ asked: [UInt64]) -> PendingSaves {
        var saves = PendingSaves()
        for (place, time) in asked.enumerated() {
            let number = UInt64(place + 1)
            saves.add(
                PendingSaves.Save(
                    ticket: LogTicket(10 * number), number: SaveNumber(number), byteCount: 5,
                    last: LogIndex(number), requestedAt: Tick(milliseconds: time)))
        }
        return saves
    }

    private static func message(to member: UInt64) -> Message {
        Message(
            from: MemberID(1), to: MemberID(member), term: Term(1),
            body: .heartbeatAnswer(round: .zero))
    }

    @Test("messages: they leave once their save is done, the oldest first")
    func messages() {
        var saves = Self.saves([0, 0, 0])
        for number in 1...3 as ClosedRange<UInt64> {
            saves.hold([Self.message(to: number)], until: SaveNumber(number))
        }
        #expect(saves.finish(through: LogTicket(9)) == nil)
        let number = saves.finish(through: LogTicket(25))
        #expect(number == SaveNumber(2) && saves.byteCount == 5)
        var receivers: [UInt64] = []
        while let next = saves.takeMessages(through: SaveNumber(2)) {
            receivers += next.map(\.to.rawValue)
        }
        #expect(receivers == [1, 2] && saves.holdsMessages)
    }

    @Test(
        "disk: it lags once the time since the peers' save exceeds their latency plus a tolerance")
    func behind() {
        var saves = Self.saves([100, 100])
        func areBehind(at time: UInt64, others index: UInt64) -> Bool {
            saves.isLaggingBehindPeers(now: Tick(milliseconds: time), tolerance: 1000) {
                $0.rawValue <= index
            }
        }
        // First the others need this disk, too
        #expect(!areBehind(at: 5000, others: 0))
        #expect(!areBehind(at: 5300, others: 1))
        #expect(!areBehind(at: 5300 + 6200, others: 1))
        #expect(areBehind(at: 5300 + 6201, others: 1))
        // Those that had it are gone
        #expect(!areBehind(at: 20_000, others: 0))
    }

    @Test("disk: a stall of the replica does not count as disk latency")
    func excused() {
        var saves = Self.saves([100, 200])
        saves.compensateForStall(from: Tick(milliseconds: 200), to: Tick(milliseconds: 900))
        #expect(saves.oldestRequestedAt == Tick(milliseconds: 100))
        #expect(saves.newestRequestedAt == Tick(milliseconds: 900))
    }
}
