// K8sDqliteNodeTests.swift: what nodes of k8s-dqlite exchange about their logs before one's data is taken.
// Belongs here: outlines of directories, compared. Never here: the vote (MigrationVoteTests.swift), the data
// (DqliteDirectoryTests.swift).

import Storage
import Testing

@testable import Member
@testable import Offline

@Suite struct K8sDqliteNodeTests {
    /// A node whose cluster began like every other, and then wrote keys of its own.
    private func node(_ name: String, keys: ClosedRange<Int>) throws -> DqliteWriter {
        let node = try DqliteWriter()
        for number in keys { try node.run(KineTable.make("/\(name)\(number)", "v")) }
        return node
    }

    private func outline(_ node: DqliteWriter) throws -> EtcdLogOutline {
        let path = node.folder.path
        return try #require(try K8sDqliteNode(path, beside: path, disk: PosixDisk())).outline
    }

    @Test(
        "outline: a lagging node is in the same cluster; one with only the same first entries is not"
    )
    func related() throws {
        let other = try node("b", keys: 1...6)
        let node = try node("a", keys: 1...6)
        try node.close(1...5)
        let behind = try outline(node)
        try node.open(1, 6...8)
        let whole = try outline(node)
        #expect((behind.last, whole.last, whole.lastTerm) == (5, 8, 1))
        #expect(whole.relation(to: behind) == .common)
        #expect(behind.relation(to: whole) == .common)
        try other.close(1...8)
        #expect(try outline(other).relation(to: whole) == .diverged(at: 8))
    }

    @Test("outline: tails of different terms after common entries still count as one cluster")
    func terms() throws {
        let node = try node("a", keys: 1...3)
        try node.close(1...5)
        let common = try outline(node)
        node.append(.init(term: 2, type: 2, data: [1, 2, 3, 4, 5, 6, 7, 8]))
        try node.open(1, 6...6)
        let newer = try outline(node)
        var other = common
        other.append(index: 6, term: 1, checksum: 9)
        #expect(newer.relation(to: other) == .common)
        #expect(newer.lastTerm == 2)
    }

    @Test(
        "outline: a snapshot alone has a last index, and matches a log with the preceding entries")
    func snapshot() throws {
        let node = try node("a", keys: 1...6)
        try node.snapshot()
        let alone = try outline(node)
        #expect((alone.last, alone.committed) == (8, 8))
        try node.close(3...8)
        let linked = try outline(node)
        #expect((linked.first, linked.last, linked.committed) == (3, 8, 8))
        #expect(linked.relation(to: alone) == .common)
    }
}
