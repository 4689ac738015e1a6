// PageRepairTests.swift: single pages of the file come back from another member, also from one that is behind.
// Belongs here: request, copies, repair. Elsewhere: finding damage (ScrubTests), whole snapshots (SnapshotTests).

import SimulationDisk
import Testing

@testable import Storage

@Suite struct PageRepairTests {
    /// A member whose file stands at its last entry, and one that has seen the log through `behind`.
    private func pair(
        seed: UInt64, behind: Int, changes: Int
    ) throws -> (rig: PageRig, peer: SnapshotMember) {
        var numbers = SeededNumbers(state: seed)
        let rig = try PageRig()
        try rig.fill(rows: 0..<60)
        for _ in 0..<behind { try rig.change(&numbers) }
        let peer = try SnapshotMember()
        try peer.follow(rig, through: rig.lastIndex)
        if numbers.next(below: 2) == 0 { _ = try peer.checkpoint() }
        for _ in 0..<changes { try rig.change(&numbers) }
        #expect(try rig.checkpoint())
        return (rig, peer)
    }

    /// Has pages mended by a peer's copies and the log from an entry on; returns those that are whole again.
    private func repair(
        _ bad: [UInt32], of rig: PageRig, by peer: PageStore, logBeginsAt first: UInt64 = 1,
        bytesMax: Int = 20_000
    ) throws -> [UInt32] {
        let request = rig.store.request(for: bad)
        let asked = try #require(PageRequest(decoding: request.encoded()))
        #expect(asked == request)
        let repair = PageRepair(request, of: rig.store)
        var copies = PageCopies(asked, from: peer)
        while let piece = try copies.next(bytesMax: bytesMax) { try repair.take(piece) }
        if let due = repair.missingEntries(logBeginsAt: first) {
            #expect(due.lowerBound >= first)
            for index in due {
                guard let payload = rig.log[Int(index - 1)] else { continue }
                try repair.replay(index: index, payload: payload)
            }
        }
        return try repair.finish()
    }

    /// Of scenario corruption, seed 2004943: two members have lost a page each, one of them is behind, and neither can
    /// send the other a whole state.
    @Test(
        "pages come back from a member that is behind, brought up to date by the own log",
        arguments: 0..<12)
    func fromBehind(seed: Int) throws {
        let (rig, peer) = try pair(seed: UInt64(seed), behind: 30, changes: seed * 4)
        let good = rig.disk.contents("data/db")
        let count = rig.store.checkpointState.pageCount
        let bad = Array(1...count)
        for page in bad { rig.disk.flipBit("data/db", offset: Int(page - 1) * 4096 + 77) }

        // The log need not begin where a copy was made: what the other one has seen since left the page alone.
        let whole = try repair(
            bad, of: rig, by: peer.pages, logBeginsAt: peer.pages.committedState.index + 1,
            bytesMax: seed % 2 == 0 ? 1 : 100_000)

        // All that the other one has ever seen
        #expect(whole == bad.filter { $0 <= peer.pages.committedState.pageCount })
        #expect(whole.count > 10)
        let left = bad.filter { !whole.contains($0) }
        #expect(try rig.store.scrub(from: 1, count: Int(count)).corruptPages == left)
        for page in left { rig.disk.flipBit("data/db", offset: Int(page - 1) * 4096 + 77) }
        #expect(rig.disk.contents("data/db") == good)
    }

    @Test("without the entries in between older copies are of no use, and nothing is written")
    func logReleased() throws {
        let (rig, peer) = try pair(seed: 3, behind: 10, changes: 40)
        let count = rig.store.checkpointState.pageCount
        let behind = peer.pages.committedState.index
        let changed = (1...count).filter { rig.store.expected(of: $0)?.index ?? 0 > behind }
        let same = (1...count).filter { !changed.contains($0) }
        #expect(!changed.isEmpty && !same.isEmpty)
        for page in 1...count { rig.disk.flipBit("data/db", offset: Int(page - 1) * 4096 + 77) }

        let whole = try repair(
            Array(1...count), of: rig, by: peer.pages, logBeginsAt: rig.lastIndex + 1)

        #expect(whole == same)
        #expect(try rig.store.scrub(from: 1, count: Int(count)).corruptPages == changed)
    }

    @Test("a copy that is bad itself is not sent; the others are")
    func badCopy() throws {
        let (rig, peer) = try pair(seed: 4, behind: 5, changes: 0)
        _ = try peer.checkpoint()
        let disk = peer.disk.afterCrashCopy()
        disk.flipBit("data/db", offset: 6 * 4096 + 1)
        let other = try SnapshotMember(disk: disk)
        #expect(try repair([7, 8], of: rig, by: other.pages) == [8])
    }

    @Test("pages that memory has newer versions of are left to a new start")
    func newerInMemory() throws {
        let rig = try PageRig()
        try rig.fill(rows: 0..<60)
        #expect(try rig.checkpoint())
        #expect(rig.store.request(for: [9, 2, 9, 0, 5000]).items.map(\.page) == [2, 9])
        try rig.commit("UPDATE t SET b = randomblob(1400)")
        #expect(rig.store.request(for: [9]).isEmpty)
    }

    @Test("what was not asked for is refused")
    func refuses() throws {
        let (rig, peer) = try pair(seed: 5, behind: 5, changes: 0)
        let all = rig.store.request(for: Array(1...20))
        func piece(_ pages: [UInt32]) throws -> [UInt8] {
            var copies = PageCopies(
                PageRequest(all.items.filter { pages.contains($0.page) }), from: peer.pages)
            return try #require(try copies.next(bytesMax: 1 << 20))
        }
        let wanted = rig.store.request(for: [3, 5])
        func takes(_ pieces: [UInt8]...) -> Bool {
            let repair = PageRepair(wanted, of: rig.store)
            do {
                for piece in pieces { try repair.take(piece) }
                return true
            } catch {
                return false
            }
        }
        #expect(takes(try piece([3]), try piece([5])))
        #expect(takes(try piece([5])))
        #expect(!takes(try piece([4])))
        #expect(!takes(try piece([5]), try piece([3])))
        #expect(!takes(try piece([3]), try piece([3])))
        #expect(!takes([]))
        // A version that is newer than what was lost
        let older = PageRequest(wanted.items.map { PageRequest.Item(page: $0.page, index: 0) })
        #expect(throws: StorageError.self) {
            try PageRepair(older, of: rig.store).take(try piece([3]))
        }
    }

    @Test("a question cut short, or with pages out of order, is none")
    func decoding() {
        let items = [(1, 7), (2, 9), (4000, 1 << 40)].map {
            PageRequest.Item(page: UInt32($0.0), index: UInt64($0.1))
        }
        let bytes = PageRequest(items).encoded()
        #expect(PageRequest(decoding: bytes)?.items == items)
        for count in 0..<bytes.count {
            #expect(PageRequest(decoding: Array(bytes[..<count])) == nil)
        }
        #expect(PageRequest(decoding: bytes + [0]) == nil)
        #expect(PageRequest(decoding: PageRequest(items.reversed()).encoded()) == nil)
        #expect(PageRequest(decoding: PageRequest([items[0], items[0]]).encoded()) == nil)
    }
}
