// EtcdClusterData.swift: the data that a stopped etcd cluster left on the machines of a world.
// Belongs here: each member's entries and membership, and the invariants of migration. Never here: how machines
// agree on the data (MigrationAgent.swift).

import Storage

@testable import Etcd
@testable import Member

/// The etcd data on one machine.
struct EtcdMemberData {
    /// Whose entries these are.
    enum Origin: CaseIterable {
        /// Those of the cluster that the others go on with.
        case common
        /// Another cluster's, whose member had the same id.
        case otherCluster
        /// From before an old restore: each entry is of another term.
        case otherTerms
        /// The same terms, and something else in them.
        case otherContent
        /// All of them lie behind the others' last.
        case later
    }

    let origin: Origin
    let outline: EtcdLogOutline
    /// The members as these entries name them.
    let rows: [MemberRow]

    /// Who a machine is by what it has.
    func identity(of node: SimulatedNode) -> Identity {
        guard origin == .otherCluster else { return node.identity }
        return Identity(clusterID: 0xc2, memberID: node.identity.memberID)
    }
}

/// The etcd data of all machines, the pages built from it, and the checks on the outcome.
final class EtcdClusterData {
    /// The pages of a new store, and what they were made of.
    struct Pages {
        let bytes: [UInt8]
        let header: StateHeader
        let etcdData: EtcdMemberData
    }

    unowned(unsafe) let world: World
    /// Entries up to here had been committed: clients may have been told of them.
    let committed: UInt64
    /// Who votes by the last change of the members.
    let voters: [UInt64]
    /// Who was removed, by the entry that says so.
    let removals: [(index: UInt64, member: UInt64)]
    var pages: [String: Pages] = [:]
    /// Who has ever held pages, by their digest.
    private var holders: [String: Set<UInt64>] = [:]
    /// The pages that the cluster was founded on.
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

    // MARK: what must hold

    /// A machine has written down what it promises.
    func noteSaved(_ state: MigrationState, by member: UInt64) {
        if let image = state.image { holders[image.digest, default: []].insert(member) }
    }

    /// A machine agrees to what another one asked.
    func check(_ response: MigrationResponse, of one: EtcdMemberData, to other: EtcdMemberData) {
        guard response.isGranted, one.origin != other.origin else { return }
        world.fail(
            "takeover",
            "member \(response.from.idText) with history \"\(one.origin)\" voted for one with history \"\(other.origin)\""
        )
    }

    /// A machine goes on as a member of the cluster that was founded on some pages.
    func check(_ digest: String, _ pages: Pages, for etcdData: EtcdMemberData) {
        func fail(_ text: String) {
            world.fail("takeover", "the cluster was bootstrapped \(text)")
        }
        guard etcdData.origin == .common, pages.etcdData.origin == .common else {
            return fail("on data of \"\(pages.etcdData.origin)\" by a member with \"\(etcdData.origin)\"")
        }
        guard pages.etcdData.outline.last >= committed else {
            return fail(
                "on entries through \(pages.etcdData.outline.last), but \(committed) were committed")
        }
        guard bootstrapDigest ?? digest == digest else { return fail("twice, on different pages") }
        bootstrapDigest = digest
        let count = voters.count { holders[digest]?.contains($0) ?? false }
        guard count > voters.count / 2 else {
            return fail("while \(count) of \(voters.count) voters held its pages")
        }
    }
}

/// Chooses what the machines of a world have.
private struct EtcdDataGenerator {
    private var random: RandomStream
    private var rows: [MemberRow]
    private let committed: UInt64
    private var removals: [(index: UInt64, member: UInt64)] = []
    /// Whose entries are not the cluster's.
    private var origins: [UInt64: EtcdMemberData.Origin] = [:]
    /// The last entry of each member.
    private var lastIndexes: [UInt64: UInt64] = [:]

    /// - Parameter initialMembers: the members of the cluster, all of them voters.
    init(_ initialMembers: [MemberRow], _ random: RandomStream) {
        self.random = random
        rows = initialMembers
        committed = self.random.within(20...60)
        for row in rows { lastIndexes[row.id] = self.random.within(1...committed + 3) }
        // Half of the clusters are as they should be.
        if self.random.chance(percent: 50) { addAnomalies() }
        ensureCommittedOnQuorum()
    }

    /// Removes some members, takes the vote of another, and gives some the directories of others.
    private mutating func addAnomalies() {
        var machines = random.reordered(Array(rows.indices))
        for number in 0..<random.within(0...UInt64(rows.count - 1) / 2) {
            guard let machine = machines.popLast() else { return }
            removals.append((5 + 5 * number + random.within(0...4), rows[machine].id))
        }
        if machines.count > 1, random.chance(percent: 50), let machine = machines.popLast() {
            rows[machine].role = .learner
        }
        // So many may be missing that the others are a majority.
        let missing = random.within(0...UInt64(machines.count - 1) / 2)
        for machine in machines.prefix(Int(missing)) {
            origins[rows[machine].id] = random.pick(
                EtcdMemberData.Origin.allCases.filter { $0 != .common })
        }
    }

    /// Gives a majority of those who voted at each time all that was committed by then.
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
        // Nobody hears of more than its removal.
        for (index, member) in removals { lastIndexes[member] = min(lastIndexes[member] ?? 0, index) }
    }

    /// Who voted on an entry: a removal counts from the next one on.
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
            // What was not committed may be another leader's on each machine.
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
    /// Has machines with what etcd's members left: a majority of the voters has all that was committed, others may be
    /// behind, learners, removed, or have a directory that is not this cluster's.
    func seedEtcdData(_ initialMembers: [MemberRow]) {
        let generator = EtcdDataGenerator(
            initialMembers, RandomStream(seed: setup.seed, .node, number: 1 << 41))
        let etcdCluster = generator.clusterData(of: self)
        for node in nodes {
            let etcdData = generator.memberData(of: node.identity.memberID, at: node.machine)
            // The others do without it, and its operator has been told to move the directory away.
            if etcdData.origin != .common { node.isRetired = true }
            node.peers = etcdData.rows
            // A member that knows of its removal does not start.
            guard etcdData.rows.contains(where: { $0.id == node.identity.memberID }) else {
                node.isRetired = true
                continue
            }
            node.migration = MigrationAgent(
                world: self, node: node, etcdCluster: etcdCluster, etcdData: etcdData)
        }
    }
}
