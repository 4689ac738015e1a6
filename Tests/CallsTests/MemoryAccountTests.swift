// MemoryAccountTests.swift: the order in which load is shed as client memory fills up.
// Belongs here: the admission thresholds. Never here: the size of the clients' share (MemoryBudgetTests.swift).
// Source: Memory.md.

import Testing

@testable import Calls

@Suite struct MemoryAccountTests {
    @Test(
        "slow clients go first, then large messages, and small requests last",
        arguments: [(59, 0), (61, 1), (81, 2), (91, 3), (96, 4), (101, 5)])
    func sacrifice(percent: Int, steps: Int) {
        let account = MemoryAccount(ClientMemory(capacity: 100 << 20))
        account.charge(percent << 20)
        let sacrificed = [
            account.isUnderPressure, !account.admits(request: 100_000, isLightlyLoaded: true),
            !account.admits(response: 2000), !account.admits(result: 2000),
            !account.admits(request: 2000, isLightlyLoaded: true),
        ]
        #expect(sacrificed == (0..<5).map { $0 < steps })
    }

    @Test("under pressure, responses are paced by size and read speed, and requests are not")
    func unread() {
        let account = MemoryAccount(ClientMemory(capacity: 100 << 20))
        let transport = MemoryAccount(account.shared)
        transport.chargeUnread(61 << 20)
        #expect(!account.admits(response: 30_000, for: .slow))
        #expect(account.admits(response: 1 << 20) && !account.admits(response: 5 << 20))
        #expect(account.admits(response: 5 << 20, for: .fast))
        #expect(account.admits(response: 2000) && account.admits(response: 9 << 20, canWait: false))
        #expect(account.admits(request: 1 << 20, isLightlyLoaded: true))
        transport.chargeUnread(-52 << 20)
        account.charge(60 << 20)
        #expect(account.isUnderPressure && account.admits(response: 1 << 20, for: .slow))
    }

    @Test("a client is fast once it has read a backlog in time", arguments: [1, 2])
    func readSpeed(seconds: Int) {
        var meter = ReadMeter()
        meter.record(unread: 2000, at: 0)
        #expect(meter.speed == .unknown)
        meter.record(unread: 1_000_000, at: 0)
        #expect(meter.speed == .slow)
        meter.record(unread: 0, at: Int64(seconds) * 1_000_000_000)
        #expect(meter.speed == (seconds == 1 ? .fast : .slow))
    }

    @Test("connections fill 70 % of free memory, and leave enough for large messages")
    func connections() {
        let account = MemoryAccount(ClientMemory(capacity: 100 << 20))
        account.chargeLongLived(69 << 20)
        #expect(account.admits(connection: 1 << 19) && !account.admits(connection: 2 << 20))
        #expect(account.admits(response: 20 << 20) && !account.isUnderPressure)
        account.charge(24 << 20)
        #expect(!account.admits(connection: 1 << 19))
        #expect(account.admits(longLived: 1 << 19, isLightlyLoaded: true))
    }

    @Test("a resident size near the limit holds large messages back, but never all of them")
    func backstop() {
        let account = MemoryAccount(ClientMemory(capacity: 100 << 20))
        account.shared.update(freeBytes: -1 << 20)
        #expect(account.admitsLarge(20 << 20) && !account.admitsLarge(30 << 20))
        account.shared.update(freeBytes: 1 << 30)
        #expect(account.admitsLarge(79 << 20))
    }
}
