// FaultPlan+Disks.swift: slow, full, failing and corrupting disks.
// Belongs here: choosing the disk, file and page. Elsewhere: the limits on corruption (FaultAtlas.swift). Never here:
// the disk itself (Disk/).

import Raft
import Storage

@testable import Member

extension FaultPlan {
    /// Makes a disk slow, full or failing for `duration`.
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
        // Restore only these settings: another fault on this disk may have started or ended meanwhile.
        until(duration) { [world] in
            for setting in fault.settings {
                node.disk.faults[keyPath: setting] = world.setup.disk[keyPath: setting]
            }
        }
    }

    /// Flips bits in the files of an expendable machine.
    func flip() {
        guard let machine = world.faultRandom.pick(atlas.expendable) else { return }
        let node = world.nodes[machine]
        let files = flippable(node)
        // Flip several, because most bits of a database are never read.
        let flips = 1 + world.faultRandom.below(8)
        var isFlipped = false
        for _ in 0..<flips { isFlipped = node.disk.flipBit(in: files) || isFlipped }
        if isFlipped { recordFault(.bitFlip, [machine], 0) }
    }

    /// Picks the files to corrupt: usually the database, sometimes its metadata or the log.
    private func flippable(_ node: SimulatedNode) -> [String] {
        switch world.faultRandom.below(10) {
        case 0: return node.disk.files { $0.hasSuffix("/db.pages") }
        case 1: return node.disk.files { $0.hasSuffix("/db.meta") }
        case 2:
            // Skip the newest segment: corruption in its last frame is indistinguishable from a torn write, so the
            // member would silently lose a vote or an acknowledged entry.
            let segments = node.process?.segmentPaths ?? []
            return Array(segments.dropLast())
        default: return node.disk.files { $0.hasSuffix("/db") }
        }
    }

    func misdirect(_ duration: UInt64) {
        guard let machine = world.faultRandom.pick(atlas.expendable) else { return }
        let node = world.nodes[machine]
        node.disk.faults.misdirects = world.faultRandom.within(10_000...500_000)
        recordFault(.misdirectedWrite, [machine], duration)
        until(duration) { node.disk.faults.misdirects = 0 }
    }

    /// Whether a machine's log extends past the bootstrap entries; if it is down, uses its last acknowledged index.
    private func hasClientEntries(_ node: SimulatedNode) -> Bool {
        let records = world.invariants.records
        let acknowledged =
            records.indices.contains(node.machine) ? records[node.machine].acknowledged.index : 0
        return node.process?.replica.node.durable.rawValue ?? acknowledged
            > Self.bootstrapEntriesMax
    }

    /// Whether every active machine except `lost` has log entries beyond those of the bootstrap.
    ///
    /// A member with only the bootstrap entries may not know that the bootstrap completed, and then cannot tell a peer
    /// without data that the cluster exists.
    func isBootstrapped(without lost: SimulatedNode) -> Bool {
        world.nodes.allSatisfy { $0 === lost || $0.isRetired || hasClientEntries($0) }
    }

    /// An upper bound on the entries that bootstrap writes, including those of repeated elections.
    private static let bootstrapEntriesMax: UInt64 = 20

    /// Wipes the disk of an expendable machine and restarts it.
    func loseDisk() {
        guard let machine = world.faultRandom.pick(atlas.expendable) else { return }
        let node = world.nodes[machine]
        guard node.process != nil, let leader = world.clients.operators.leader?.process else {
            return
        }
        let raft = leader.replica.node
        // Lose one disk at a time, and only a current voter's, so that a replacement in progress is not lost again.
        guard world.clients.operators.hasNoLostMember(raft),
            raft.membership.voters.count == world.setup.members, !raft.membership.isJoint,
            raft.membership.voters.contains(node.identity.member),
            isBootstrapped(without: node)
        else { return }
        recordFault(.diskLost, [machine], 0)
        world.end(node, .powerLost(.nothing))
        node.disk.wipe()
        node.isWiped = true
        // Sometimes restart the member with its original bootstrap flags, an operator's mistake that peers must reject.
        let isKnown = leader.directory.members.contains {
            $0.member == node.identity.member && !$0.clientURLs.isEmpty
        }
        if isKnown, !node.initialMembers.isEmpty, world.faultRandom.chance(percent: 50) {
            return world.start(node)
        }
        node.awaitsIdentity = true
        world.requestIdentity(node)
    }

    /// Corrupts the same pages on every machine, so that no intact copy of them remains.
    func corruptAllReplicas() {
        let pages = world.nodes.map(\.disk.databasePages).max() ?? 0
        for page in 0..<pages where world.faultRandom.chance(percent: Self.corruptedPercent) {
            for node in world.nodes { node.disk.flipBit(inPage: UInt32(page + 1)) }
        }
        recordFault(.bitFlip, Array(world.nodes.indices), 0)
    }

    private static let corruptedPercent: UInt64 = 30

    /// Whether pages on `node` may be corrupted, given the state of `other`.
    ///
    /// If the whole log is retained, one intact copy of each page suffices, however old, because replay updates it.
    /// Otherwise a lagging corrupt member may need a full snapshot from an intact one. Only one non-expendable machine
    /// may then be corrupt at a time, and none while a member is lost.
    private func mayRot(_ node: SimulatedNode, beside other: SimulatedNode) -> Bool {
        if other === node || world.setup.logRetentionBytes >= Self.wholeLogBytes { return true }
        return !other.isRetired && !other.isWiped
            && (other.disk.corruptPages.isEmpty || atlas.expendable.contains(other.machine))
            && other.process?.replica.corruption == nil
    }

    /// A log retention that exceeds the bytes written in any run, so that no entry is ever dropped.
    private static let wholeLogBytes = 64 << 20

    /// Corrupts a few pages on any machine, provided that another machine has them intact.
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
