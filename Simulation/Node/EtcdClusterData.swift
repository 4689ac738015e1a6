// EtcdClusterData.swift: the data that a stopped etcd cluster left on the machines of a world.
// Belongs here: each member's entries and membership, and the invariants of migration. Never here: how machines
// agree on the data (MigrationAgent.swift).

import Raft
import Storage

@testable import Etcd
@testable import Member

/// The etcd data on one machine.
struct EtcdMemberData {
    /// Which history a machine's etcd log belongs to.
    enum Origin: CaseIterable {
        /// The history of the cluster being migrated.
        case common
        /// Another cluster that had a member with the same ID.
        case otherCluster
        /// A history from before a restore, in which every entry has a different term.
        case otherTerms
        /// The same terms, but different entry contents.
        case otherContent
        /// A log that starts after the last entry of the other members.
        case later
    }

    let origin: Origin
    let outline: EtcdLogOutline
    /// The membership according to this log.
    let rows: [MemberRow]

    func identity(of node: SimulatedNode) -> Identity {
        guard origin == .otherCluster else { return node.identity }
        return Identity(clusterID: 0xc2, memberID: node.identity.member.rawValue)
    }
}

/// The etcd data of all machines, the pages built from it, and the checks on the outcome.
final class EtcdClusterData {
    /// The pages of a new store, with the etcd data they were built from.
    struct Pages {
        let bytes: [UInt8]
        let header: StateHeader
        let etcdData: EtcdMemberData
    }

    unowned(unsafe) let world: World
    /// etcd's commit index; entries up to it may have been acknowledged to clients.
    let committed: UInt64
    /// The voters after the last membership change.
    let voters: [UInt64]
    /// Each removed member, with the index of the entry that removed it.
    let removals: [(index: UInt64, member: UInt64)]
    var pages: [String: Pages] = [:]
    /// For each digest, the members that have ever held those pages.
    private var holders: [String: Set<UInt64>] = [:]
    /// The digest of the pages that the cluster was bootstrapped with.
    private var bootstrapDigest: String?

    init(
        world: World, committed: UInt64, voters: [UInt64],
        removals: [(index: UInt64, member: UInt64)]
    ) {
        self.world = world
        self.committed = committed
        self.voters = voters
        self.removals = removals
    }

    // MARK: invariants

    /// Records that a member has persisted its migration state.
    func noteSaved(_ state: MigrationState, by member: UInt64) {
        if let image = state.image { holders[image.digest, default: []].insert(member) }
    }

    /// Checks that a member grants a vote only to a member with the same history.
    func check(_ response: MigrationResponse, of one: EtcdMemberData, to other: EtcdMemberData) {
        guard response.isGranted, one.origin != other.origin else { return }
        world.fail(
            "takeover",
            "member \(response.from.idText) with history \"\(one.origin)\" voted "
                + "for one with history \"\(other.origin)\""
        )
    }

    /// Checks that the cluster bootstraps on only one set of pages.
    ///
    /// Those pages must include every entry that etcd committed, and a majority of the voters must have held them.
    func check(_ digest: String, _ pages: Pages, for etcdData: EtcdMemberData) {
        func fail(_ text: String) {
            world.fail("takeover", "the cluster was bootstrapped \(text)")
        }
        guard etcdData.origin == .common, pages.etcdData.origin == .common else {
            return fail(
                "on data of \"\(pages.etcdData.origin)\" by a member with \"\(etcdData.origin)\"")
        }
        guard pages.etcdData.outline.last >= committed else {
            return fail(
                "on entries through \(pages.etcdData.outline.last), but \(committed) were committed"
            )
        }
        guard bootstrapDigest ?? digest == digest else { return fail("twice, on different pages") }
        bootstrapDigest = digest
        let count = voters.count { holders[digest]?.contains($0) ?? false }
        guard count > voters.count / 2 else {
            return fail("while \(count) of \(voters.count) voters held its pages")
        }
    }
}

/// Generates random etcd data for the machines of a world.
private struct EtcdDataGenerator {
    private var random: RandomStream
    private var rows: [MemberRow]
    private let committed: UInt64
    private var removals: [(index: UInt64, member: UInt64)] = []
    /// The members whose log belongs to another history.
    private var origins: [UInt64: EtcdMemberData.Origin] = [:]
    private var lastIndexes: [UInt64: UInt64] = [:]

    /// - Parameter initialMembers: the members of the cluster, all of them voters.
    init(_ initialMembers: [MemberRow], _ random: RandomStream) {
        self.random = random
        rows = initialMembers
        committed = self.random.within(20...60)
        for row in rows { lastIndexes[row.id] = self.random.within(1...committed + 3) }
        // Half of the clusters have no anomalies.
        if self.random.chance(percent: 50) { addAnomalies() }
        ensureCommittedOnQuorum()
    }

    /// Randomly removes members, makes one a learner, and gives some a data directory from another history.
    private mutating func addAnomalies() {
        var machines = random.reordered(Array(rows.indices))
        for number in 0..<random.within(0...UInt64(rows.count - 1) / 2) {
            guard let machine = machines.popLast() else { return }
            removals.append((5 + 5 * number + random.within(0...4), rows[machine].id))
        }
        if machines.count > 1, random.chance(percent: 50), let machine = machines.popLast() {
            rows[machine].role = .learner
        }
        // The voters with the cluster's own history must remain a majority.
        let missing = random.within(0...UInt64(machines.count - 1) / 2)
        for machine in machines.prefix(Int(missing)) {
            origins[rows[machine].id] = random.pick(
                EtcdMemberData.Origin.allCases.filter { $0 != .common })
        }
    }

    /// Ensures that each committed entry is on a majority of the voters at that index.
    private mutating func ensureCommittedOnQuorum() {
        for end in removals.map(\.index) + [committed] {
            let voters = voters(before: end)
            let common = random.reordered(voters.filter { origins[$0] == nil })
            var missing = voters.count / 2 + 1 - common.count { lastIndexes[$0] ?? 0 >= end }
            for member in common where missing > 0 && lastIndexes[member] ?? 0 < end {
                lastIndexes[member] = end + random.within(0...3)
                missing -= 1
            }
        }
        // A removed member receives no entries after its removal.
        for (index, member) in removals {
            lastIndexes[member] = min(lastIndexes[member] ?? 0, index)
        }
    }

    /// The voters for the entry at `end`; a removal takes effect at the following entry.
    private func voters(before end: UInt64) -> [UInt64] {
        rows(through: end - 1).filter { $0.role == .voter }.map(\.id)
    }

    private func rows(through last: UInt64) -> [MemberRow] {
        rows.filter { row in !removals.contains { $0.member == row.id && $0.index <= last } }
    }

    func clusterData(of world: World) -> EtcdClusterData {
        EtcdClusterData(
            world: world, committed: committed, voters: voters(before: committed + 1),
            removals: removals)
    }

    func memberData(of member: UInt64, at machine: Int) -> EtcdMemberData {
        let origin = origins[member] ?? .common
        let last = lastIndexes[member] ?? 1
        let start: UInt64 = origin == .later ? 1000 : 0
        var outline = EtcdLogOutline()
        for index in start + 1...start + last {
            // Uncommitted entries may come from different leaders on different machines.
            var term = index <= start + committed ? 2 : 3 + UInt64(machine % 2)
            if origin == .otherTerms { term += 7 }
            let content = UInt32(index * term) ^ (origin == .otherContent ? 99 : 0)
            outline.append(index: index, term: term, checksum: content)
        }
        outline.committed = start + min(last, committed)
        return EtcdMemberData(
            origin: origin, outline: outline, rows: origin == .common ? rows(through: last) : rows)
    }
}

extension World {
    /// Gives each machine etcd data: a majority of the voters has all committed entries, and the rest may be behind,
    /// learners, removed, or from another history.
    func seedEtcdData(_ initialMembers: [MemberRow]) {
        let generator = EtcdDataGenerator(
            initialMembers, RandomStream(seed: setup.seed, .node, number: 1 << 41))
        let etcdCluster = generator.clusterData(of: self)
        for node in nodes {
            let etcdData = generator.memberData(of: node.identity.member.rawValue, at: node.machine)
            // A member from another history is left out of the migration; its operator is told to move its data
            // directory away.
            if etcdData.origin != .common { node.isRetired = true }
            node.peers = etcdData.rows
            // A member that knows of its removal does not start.
            guard etcdData.rows.contains(where: { $0.member == node.identity.member }) else {
                node.isRetired = true
                continue
            }
            node.migration = MigrationAgent(
                world: self, node: node, etcdCluster: etcdCluster, etcdData: etcdData)
        }
    }
}
