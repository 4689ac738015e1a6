// RepairTests.swift: tracking corrupt pages, and choosing a peer to fetch intact copies from.
// Belongs here: the rules alone. Never here: members that repair each other (ClusterMembersTests.swift).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct RepairTests {
    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("corruption: a new page is requested at once, a known one after a pause")
    func due() {
        var repair = Repair()
        func found(_ page: UInt32, at time: UInt64) -> Bool {
            repair.add(.pages([page]), now: Self.tick(time))
        }
        func due(at time: UInt64) -> Corruption? {
            repair.takeDue(now: Self.tick(time), pause: 100)
        }
        #expect(due(at: 0) == nil)
        #expect(found(3, at: 0) && due(at: 0) == .pages([3]))
        #expect(!found(3, at: 50) && due(at: 99) == nil)
        #expect(found(4, at: 99) && due(at: 99) == .pages([3, 4]))
    }

    @Test("corruption: it clears once every page is repaired, including those found meanwhile")
    func healed() {
        var repair = Repair()
        func areWhole(_ pages: Set<UInt32>, left: [UInt32] = []) -> Bool {
            repair.markRepaired(pages, remaining: left)
        }
        #expect(!areWhole([3]))
        _ = repair.add(.pages([3, 4]), now: Self.tick(0))
        #expect(!areWhole([3], left: [9]))
        #expect(repair.corruption == .pages([4, 9]))
        #expect(areWhole([4, 9]) && repair.corruption == nil)
        // The affected pages are unknown
        _ = repair.add(.everything, now: Self.tick(0))
        #expect(!areWhole([1, 2, 3]) && repair.corruption == .everything)
    }

    @Test("read errors: they prove no corruption, and a wrong checksum of the same page does")
    func proof() {
        var repair = Repair()
        func found(isProven: Bool) -> Bool {
            repair.add(.pages([3]), isProven: isProven, now: Self.tick(0))
        }
        #expect(found(isProven: false) && !repair.isProven)
        #expect(found(isProven: true) && repair.isProven)
        #expect(found(isProven: false) && !found(isProven: false) && repair.isProven)
        _ = repair.markRepaired([3], remaining: [])
        #expect(!repair.isProven)
    }

    @Test("read errors: they are permanent once a page has been unreadable for a minute")
    func permanence() {
        var repair = Repair()
        for (page, time): (UInt32, UInt64) in [(3, 0), (4, 30_000), (3, 50_000)] {
            _ = repair.add(.pages([page]), isProven: false, now: Self.tick(time))
        }
        #expect(repair.readErrors(at: Self.tick(59_999)) == .recent)
        #expect(repair.readErrors(at: Self.tick(60_000)) == .permanent)
        _ = repair.markRepaired([3], remaining: [])
        #expect(repair.readErrors(at: Self.tick(60_000)) == .recent)
        _ = repair.add(.pages([4]), isProven: true, now: Self.tick(60_000))
        #expect(repair.readErrors(at: Self.tick(60_000)) == .absent)
    }

    @Test("corruption: the members are asked in rotation, and one that was not asked is still next")
    func sources() {
        var repair = Repair()
        #expect(repair.source(among: []) == nil)
        #expect(repair.source(among: [7, 8]) == 7 && repair.source(among: [7, 8]) == 7)
        repair.noteAttempt()
        #expect(repair.source(among: [7, 8]) == 8)
        repair.noteAttempt()
        #expect(repair.source(among: [7, 8]) == 7)
    }
}
