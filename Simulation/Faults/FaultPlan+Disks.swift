// FaultPlan+Disks.swift: disks that are slow, full, broken, or that change what was written.
// Belongs here: which disk, which file, which page. Elsewhere: FaultAtlas.swift (what may be damaged). Never here:
// the disk (Disk/).

import Raft
import Storage

@testable import Member

extension FaultPlan {
    /// A disk that is slow, full or returns errors for a while.
    func disk(_ keyword: FaultKeyword, _ duration: UInt64) {
        guard let node = victim() else { return }
        let fault: (kind: FaultKind, settings: [WritableKeyPath<DiskFaults, UInt64>], value: UInt64)
        switch keyword {
        case .slowdisk:
            let time = world.faultRandom.within(world.setup.slowSync)
            fault = (.diskStall, [\.syncMicroseconds, \.readMicroseconds], time)
        case .fulldisk: fault = (.diskFull, [\.capacityBytes], node.disk.usedBytes)
        default:
            let kinds: [(FaultKind, WritableKeyPath<DiskFaults, UInt64>)] = [
                (.readError, \.readErrors), (.writeError, \.writeErrors),
                (.syncError, \.syncErrors),
            ]
            let (kind, setting) = kinds[world.faultRandom.below(kinds.count)]
            fault = (kind, [setting], world.faultRandom.within(1000...200_000))
        }
        recordFault(fault.kind, [node.machine], duration)
        for setting in fault.settings { node.disk.faults[keyPath: setting] = fault.value }
        // Only that: another fault of the same disk may have begun meanwhile, or ended.
        until(duration) { [world] in
            for setting in fault.settings {
                node.disk.faults[keyPath: setting] = world.setup.disk[keyPath: setting]
            }
        }
    }

    /// Bits turn over on a machine of the minority that may lose everything.
    func flip() {
        guard let machine = world.faultRandom.pick(atlas.expendable) else { return }
        let node = world.nodes[machine]
        let files = flippable(node)
        // A few at once: most bits of a database are never looked at.
        let flips = 1 + world.faultRandom.below(8)
        var isFlipped = false
        for _ in 0..<flips { isFlipped = node.disk.flipBit(in: files) || isFlipped }
        if isFlipped { recordFault(.bitFlip, [machine], 0) }
    }

    /// Mostly the database, sometimes what belongs to it, sometimes the log.
    private func flippable(_ node: SimulatedNode) -> [String] {
        switch world.faultRandom.below(10) {
        case 0: return node.disk.files { $0.hasSuffix("/db.pages") }
        case 1: return node.disk.files { $0.hasSuffix("/db.meta") }
        case 2:
            // Never the newest segment: damage in its last frame is taken for a torn write, which no member
            // can tell by itself, and a promise would be lost.
            let segments = node.process?.segmentPaths ?? []
            return Array(segments.dropLast())
        default: return node.disk.files { $0.hasSuffix("/db") }
        }
    }

    /// Writes of database pages land elsewhere for a while.
    func misdirect(_ duration: UInt64) {
        guard let machine = world.faultRandom.pick(atlas.expendable) else { return }
        let node = world.nodes[machine]
        node.disk.faults.misdirects = world.faultRandom.within(10_000...500_000)
        recordFault(.misdirectedWrite, [machine], duration)
        until(duration) { node.disk.faults.misdirects = 0 }
    }

    /// Whether a machine has more than the tables of the founding; of one that is down what it last said counts.
    private func hasClientEntries(_ node: SimulatedNode) -> Bool {
        let records = world.invariants.records
        let acknowledged =
            records.indices.contains(node.machine) ? records[node.machine].acknowledged.index : 0
        return node.process?.replica.node.durable.rawValue ?? acknowledged > Self.bootstrapEntriesMax
    }

    /// Whether all machines know of a cluster, also if one loses its disk.
    ///
    /// Who has no more than the tables of the founding can't say that there is one: it counts as lost as well.
    func isBootstrapped(without lost: SimulatedNode) -> Bool {
        world.nodes.allSatisfy { $0 === lost || $0.isRetired || hasClientEntries($0) }
    }

    /// Entries behind which there are some of clients, whatever elections the founding took.
    private static let bootstrapEntriesMax: UInt64 = 20

    /// A machine that may lose everything does, and comes back empty.
    func loseDisk() {
        guard let machine = world.faultRandom.pick(atlas.expendable) else { return }
        let node = world.nodes[machine]
        guard node.process != nil, let leader = world.clients.operators.leader?.process else {
            return
        }
        let raft = leader.replica.node
        // One at a time, and only a member that the others have: what is being replaced is not lost again.
        guard world.clients.operators.hasNoLostMember(raft),
            raft.membership.voters.count == world.setup.members, !raft.membership.isJoint,
            raft.membership.voters.contains(where: { $0.rawValue == node.identity.memberID }),
            isBootstrapped(without: node)
        else { return }
        recordFault(.diskLost, [machine], 0)
        world.end(node, .powerLost(.nothing))
        node.disk.wipe()
        node.isWiped = true
        // Some start it by the command that founded the cluster, and learn from the others that it can't be.
        let isKnown = leader.directory.members.contains {
            $0.id == node.identity.memberID && !$0.clientURLs.isEmpty
        }
        if isKnown, !node.initialMembers.isEmpty, world.faultRandom.chance(percent: 50) {
            return world.start(node)
        }
        node.awaitsIdentity = true
        world.requestIdentity(node)
    }

    /// Many pages go bad on every machine at once: of some there is no good copy any more.
    func corruptAllReplicas() {
        let pages = world.nodes.map(\.disk.databasePages).max() ?? 0
        for page in 0..<pages where world.faultRandom.chance(percent: Self.corruptedPercent) {
            for node in world.nodes { node.disk.flipBit(inPage: UInt32(page + 1)) }
        }
        recordFault(.bitFlip, Array(world.nodes.indices), 0)
    }

    private static let corruptedPercent: UInt64 = 30

    /// Whether pages of one machine may go bad as the other one stands.
    ///
    /// Where logs reach back to the beginning, a good copy of each page is enough, however old: the log brings it up to
    /// date. Elsewhere one machine at a time beyond the expendable ones, and none while a member is lost: two damaged
    /// ones, of which one is behind, may need a third that hands them a whole state.
    private func mayRot(_ node: SimulatedNode, beside other: SimulatedNode) -> Bool {
        if other === node || world.setup.logRetentionBytes >= Self.wholeLogBytes { return true }
        return !other.isRetired && !other.isWiped
            && (other.disk.corruptPages.isEmpty || atlas.expendable.contains(other.machine))
            && other.process?.replica.corruption == nil
    }

    /// More than any run writes.
    private static let wholeLogBytes = 64 << 20

    /// Bits of some pages turn over on any machine, as long as another has the page whole.
    func rot() {
        guard let node = victim(), world.nodes.allSatisfy({ mayRot(node, beside: $0) }) else {
            return
        }
        let pages = node.disk.databasePages
        guard pages > 0 else { return }
        var corruptedPages: [UInt32] = []
        for _ in 0..<1 + world.faultRandom.below(4) {
            let page = UInt32(1 + world.faultRandom.below(pages))
            guard atlas.mayCorrupt(node.machine, page) else { continue }
            node.disk.flipBit(inPage: page)
            atlas.recordCorruption(node.machine, page)
            corruptedPages.append(page)
        }
        if !corruptedPages.isEmpty { recordFault(.bitFlip, [node.machine], 0) }
    }
}
