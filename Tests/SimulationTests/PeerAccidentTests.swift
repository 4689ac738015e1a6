// PeerAccidentTests.swift: lost disks, old images, clones and rollbacks, played on simulated clusters.
// Belongs here: each accident with its rule, and the planted bugs that must break it. Never here: the decisions one by
// one (PeerEvidenceTests.swift). These accidents break the simulator's own invariants, so each has a rule of its own.

import Raft
import Storage
import Testing

@testable import Member
@testable import Simulation

/// An operator's accident.
enum PeerAccident: CaseIterable {
    case lostFirstDisk, firstMemberSetBack, staleMember, clone, oldImage, olderMajority
    case olderMajoritySnapshot, secondMigration
}

extension Drill {
    /// The rule that the accident breaks; nil if all hold.
    static func run(_ accident: PeerAccident, seed: UInt64) throws -> String? {
        let beginsAlone = [.lostFirstDisk, .firstMemberSetBack, .staleMember].contains(accident)
        let settings =
            switch accident {
            case .olderMajority: "log retention=64M"
            case .olderMajoritySnapshot: "log retention=0"
            default: ""
            }
        let drill = try Drill(members: beginsAlone ? 1 : 3, seed: seed, settings: settings)
        defer { drill.world.release() }
        do {
            switch accident {
            case .lostFirstDisk: try drill.forgetCluster(keepsImage: false)
            case .firstMemberSetBack: try drill.forgetCluster(keepsImage: true)
            case .staleMember: try drill.startStaleMember()
            case .clone: try drill.startClone()
            case .oldImage: try drill.restoreOldImage()
            case .olderMajority: try drill.revertMajority(dropsLog: false)
            case .olderMajoritySnapshot: try drill.revertMajority(dropsLog: true)
            case .secondMigration: try drill.migrateAgain()
            }
        } catch let broken as Broken {
            return broken.rule
        }
        return drill.world.failure?.text
    }

    // MARK: accidents

    /// The first member of a grown cluster comes back empty, or as it was before the cluster grew.
    private func forgetCluster(keepsImage: Bool) throws {
        world.bootstrap()
        let first = world.nodes[0]
        try prepare("it serves", writes(first))
        let old = keepsImage ? try image(of: first) : []
        try grow(first)
        let others = Array(world.nodes.dropFirst())
        try prepare("all serve", others.allSatisfy { writes($0) })
        try restore(old, on: first)
        let isLate = random.chance(percent: 50)
        if isLate { for other in others { cut(first, other) } }
        pass(random.within(0...UInt64.seconds(3)))
        world.start(first)
        if isLate {
            try prepare("it serves while it is cut off", writes(first))
            world.network.healAll()
        }
        try demand("it stops", reaches(within: 10) { first.process == nil })
        for other in others { cut(first, other) }
        first.disk.powerLost(.nothing)
        world.start(first)
        try demand("it stays down without its peers", first.process == nil)
        try demand("the majority serves", others.allSatisfy { writes($0) })
    }

    /// A cluster is wiped and grown again, and then a member of the earlier one starts.
    private func startStaleMember() throws {
        world.bootstrap()
        let first = world.nodes[0]
        try prepare("it serves", writes(first))
        try grow(first)
        let stale = Array(world.nodes.dropFirst())
        try prepare("all serve", stale.allSatisfy { writes($0) })
        for node in stale { world.end(node, .killed) }
        try restore([], on: first)
        world.start(first)
        try prepare("the new cluster serves", writes(first))
        try grow(first)
        for node in stale { world.start(node) }
        pass(.seconds(5))
        try demand("the healthy cluster goes on", first.process != nil && writes(first))
    }

    /// A member that is cut off reaches only the clone of another, which lacks what the majority has committed.
    private func startClone() throws {
        let (leader, original, lonely) = try three()
        let copy = try image(of: original)
        cut(lonely, leader)
        cut(lonely, original)
        try prepare("the majority serves", writes(leader))
        // To the member that is cut off, the clone is the same machine at another address.
        world.end(leader, .killed)
        try restore(copy, on: original)
        original.isRelocated = true
        original.isClone = true
        world.network.healAll()
        world.start(original)
        try demand("a clone makes no majority", !writes(lonely, attempts: 10))
    }

    /// A follower is set back, and the leader is lost before it has sent the lost entries again.
    private func restoreOldImage() throws {
        let (leader, restored, behind) = try three()
        let old = try image(of: restored)
        // The third member keeps the leader in office, and gets no entries.
        let links = [behind, restored].map { Network.pathIndex(leader.machine, $0.machine) }
        world.network.filters[links[0]] = [.appends]
        for _ in 0..<random.within(1...5) { try prepare("the majority serves", writes(leader)) }
        try restore(old, on: restored)
        world.network.filters[links[1]] = [.appends]
        world.start(restored)
        pass(.seconds(2))
        try demand("the leader reports the loss", leader.regressionsSeen == 1)
        try demand("the member reports the loss", restored.regressionsSeen == 1)
        world.end(leader, .killed)
        try demand("no leader lacks committed entries", !writes(behind, attempts: 10))
        for link in links { world.network.filters[link] = [] }
        world.start(leader)
        try demand("all serve again", world.nodes.allSatisfy { writes($0) })
    }

    /// Two members return on older disks and commit other writes, and then the only member with the lost ones starts.
    private func revertMajority(dropsLog: Bool) throws {
        let (newer, first, second) = try three()
        for node in world.nodes { world.end(node, .killed) }
        let firstImage = try image(of: first)
        let secondImage = try image(of: second)
        for node in world.nodes { world.start(node) }
        // A lease has no revision, so only the stamps show that a snapshot lacks it.
        let write: Request? = dropsLog ? .leaseGrant(id: 0, ttl: 100_000) : nil
        for _ in 0..<5 { try prepare("the first history", writes(newer, write)) }
        pass(.seconds(4))
        let last = try #require(newer.process).replica.node.last.index
        world.end(newer, .killed)
        try restore(firstImage, on: first)
        try restore(secondImage, on: second)
        for node in [first, second] { world.start(node) }
        for _ in 0..<20 { try prepare("the second history", writes(first, write)) }
        if dropsLog { try dropLog(through: last.next, on: [first, second]) }
        world.start(newer)
        // If the newer member has the higher term, it may be elected, and then the others stop.
        try demand("both histories are kept", reaches { world.nodes.contains { $0.isSuperseded } })
        pass(.seconds(5))
        try demand(
            "it stays down", world.nodes.allSatisfy { !$0.isSuperseded || $0.process == nil })
    }

    /// Writes until the members have released a log entry, and restarts them, so that it is not in memory either.
    private func dropLog(through index: LogIndex, on nodes: [SimulatedNode]) throws {
        func isDropped() -> Bool {
            nodes.allSatisfy { $0.process?.store.log.firstIndex ?? 0 > index.rawValue }
        }
        for _ in 0..<5000 where !isDropped() {
            try prepare("the log grows", writes(nodes[0]))
            pass(.milliseconds(20))
        }
        try prepare("the log is released", isDropped())
        for node in nodes { world.end(node, .killed) }
        for node in nodes { world.start(node) }
        try prepare("the majority serves", writes(nodes[0]))
    }

    /// Two members are rolled back, etcd commits more on them, and they migrate again beside the third one's old store.
    private func migrateAgain() throws {
        let rows = (0..<3).map {
            MemberRow(
                id: 0xa1 + UInt64($0), name: "n\($0)", peerURLs: [SimulatedNode.peerURL($0)],
                clientURLs: [], role: .voter)
        }
        for row in rows {
            _ = world.addNode(
                identity: Identity(clusterID: 0xc1, memberID: row.id), initialMembers: [],
                peers: rows)
        }
        let heritage = EtcdClusterData(
            world: world, committed: 20, voters: rows.map(\.id), removals: [])
        func migrate(_ nodes: [SimulatedNode], through last: UInt64, earlierStarts: Int) {
            var outline = EtcdLogOutline()
            for index in 1...last {
                outline.append(index: index, term: index <= 20 ? 2 : 3, checksum: UInt32(index))
            }
            outline.committed = last
            for node in nodes {
                node.migration = MigrationAgent(
                    world: world, node: node, etcdCluster: heritage,
                    etcdData: EtcdMemberData(origin: .common, outline: outline, rows: rows),
                    earlierStarts: earlierStarts)
                world.start(node)
            }
        }
        migrate(world.nodes, through: 20, earlierStarts: 0)
        try prepare("the first migration", world.nodes.allSatisfy { writes($0, attempts: 100) })
        let rolledBack = random.reordered([0, 1, 2]).prefix(2).map { world.nodes[$0] }
        for node in rolledBack { try restore([], on: node) }
        let last = 20 + random.within(1...5)
        migrate(rolledBack, through: last, earlierStarts: 1000)
        try demand("the migration ends", reaches { rolledBack.allSatisfy { $0.process != nil } })
        for node in rolledBack {
            let pages = heritage.pages[node.process?.migration?.finalDigest ?? ""]
            try demand("etcd's writes are kept", pages?.etcdData.outline.last == last)
        }
        try demand("the majority serves", rolledBack.allSatisfy { writes($0) })
        let incarnations = Set(world.nodes.compactMap { $0.process?.status.replica.incarnation })
        try demand("the old store stays apart", incarnations.count == 2)
    }
}

@Suite("peer accidents")
struct PeerAccidentTests {
    private static let seeds: ClosedRange<UInt64> = 1...6

    @Test("accident: its rules hold", arguments: PeerAccident.allCases)
    func holds(_ accident: PeerAccident) throws {
        for seed in Self.seeds {
            #expect(try Drill.run(accident, seed: seed) == nil, "seed \(seed)")
        }
    }

    #if SIMULATION
        @Test("accident: each planted bug breaks a rule", arguments: PeerBug.allCases)
        func planted(_ bug: PeerBug) throws {
            let (accident, rule): (PeerAccident, String) =
                switch bug {
                case .supersessionIgnored: (.firstMemberSetBack, "it stops")
                case .strayStopsCluster: (.staleMember, "the healthy cluster goes on")
                case .cloneAdmitted: (.clone, "a clone makes no majority")
                case .lostEntriesUnnoticed: (.oldImage, "the leader reports the loss")
                case .lostEntriesVote: (.oldImage, "no leader lacks committed entries")
                case .otherHistoryOverwritten: (.olderMajority, "both histories are kept")
                case .absentMemberStamped: (.olderMajoritySnapshot, "both histories are kept")
                case .outdatedPagesAccepted: (.secondMigration, "etcd's writes are kept")
                }
            let isFound = try PeerBug.$planted.withValue(bug) {
                try Self.seeds.contains { try Drill.run(accident, seed: $0) == rule }
            }
            #expect(isFound)
        }
    #endif
}
