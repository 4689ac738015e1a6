// SimulatedSite.swift: a cluster of three real replicas with their services, on a simulated clock.
// Belongs here: calls, restarts and partitions. Never here: what a standby must do (StandbySimulation.swift).

import Calls
import Raft
import SimulationDisk
import Storage
import Synchronization

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

/// The milliseconds that a site has run.
private final class SiteClock: Sendable {
    let milliseconds = Atomic<Int64>(0)
}

final class SimulatedSite {
    static let tickMilliseconds: UInt64 = 25

    let world: ClusterWorld
    private let clock = SiteClock()
    private(set) var routers: [RouterRig] = []
    private var partition: (member: Int, until: UInt64)?
    private var accident: DiskAccident?
    /// The effects of the disk faults that have ended.
    var diskEffects: [DiskAccident.Effect] = []

    init(clusterID: UInt64, stored: [SimulatedDisk] = [], standbyOf source: String = "") throws {
        world = try ClusterWorld(3, stored: stored, clusterID: clusterID, segmentBytes: 256 << 10) {
            [clock] in
            $0.standbySource = source
            $0.readClocks = {
                let now = clock.milliseconds.load(ordering: .relaxed)
                return ClockReading(wall: 1_800_000_000_000 + now, monotonic: now)
            }
        }
        _ = world.awaitLeader()
        world.run(milliseconds: 200)
        routers = (0..<3).map(router)
    }

    deinit { routers.forEach(close) }

    private func router(of member: Int) -> RouterRig {
        var limits = RouterLimits()
        limits.version = Product.etcdVersion
        let rig = RouterRig(beside: world[member], limits: limits)
        rig.router.context.reporter = { _, _, respond in respond([]) }
        rig.loop.pass(milliseconds: world.now)
        return rig
    }

    private func close(_ rig: RouterRig) {
        rig.router.abandon()
        rig.loop.forget()
    }

    /// The member with the newest published state.
    var newest: ReplicaRig {
        (0..<3).map { world[$0] }.max { $0.status.published.applied < $1.status.published.applied }
            ?? world[0]
    }

    /// Copies all disks, which restarts all members.
    func backUp() throws -> [SimulatedDisk] {
        try repairDisk()
        return try (0..<3).map { member in
            let copy = world.disk(of: member).afterCrash(.everything)
            try kill(member)
            return copy
        }
    }

    func record() throws -> StandbyRecord {
        try newest.read { (keys, _) throws(StorageError) in
            try StandbyRecord(storedOn: keys.connection)
        }
    }

    func tick() throws {
        for rig in routers where world.now % 250 == 0 { try housekeep(rig.rig) }
        if let accident, accident.hasStoppedMember || world.now >= accident.end { try repairDisk() }
        if let (member, until) = partition, world.now >= until {
            world.isolate(member, false)
            partition = nil
        }
        clock.milliseconds.add(Int64(Self.tickMilliseconds), ordering: .relaxed)
        world.run(milliseconds: Self.tickMilliseconds)
        for rig in routers { rig.loop.pass(milliseconds: Self.tickMilliseconds) }
        settle()
    }

    private func housekeep(_ rig: ReplicaRig) throws {
        do throws(StorageError) {
            try rig.log.housekeep()
        } catch {
            guard rig === accident?.rig, case .disk(let cause) = error else { throw error }
            if !cause.isTransient { rig.replica.logFailed(error) }
        }
    }

    /// Runs until the clock shows a multiple of `milliseconds`.
    func align(to milliseconds: UInt64) {
        let rest = milliseconds - routers[0].loop.now.milliseconds % milliseconds
        world.run(milliseconds: rest)
        for rig in routers { rig.loop.pass(milliseconds: rest) }
    }

    func settle() {
        while routers.map({ $0.step() }).contains(true) { world.settle() }
    }

    @discardableResult
    func call(_ method: Method, _ request: some WireMessage, on member: Int? = nil) -> FakeCall {
        defer { settle() }
        return routers[member ?? world.leader ?? 0].call(method, request.encoded())
    }

    /// Cuts the power of a member, which then restarts.
    func kill(_ member: Int) throws {
        if accident?.member == member { try repairDisk() }
        try restart(member) { world.kill(member) }
    }

    /// Makes a member's disk faulty, and repairs any other.
    func breakDisk(of member: Int, _ kind: DiskAccident.Kind, milliseconds: UInt64) throws {
        try repairDisk()
        accident = DiskAccident(
            kind: kind, member: member, rig: world[member], end: world.now + milliseconds)
        accident?.begin()
    }

    /// Ends the disk fault, and restarts the member if the fault has stopped it.
    func repairDisk() throws {
        guard let accident = accident.take() else { return }
        if let effect = accident.effect { diskEffects.append(effect) }
        accident.clear()
        guard accident.hasStoppedMember else { return }
        try restart(accident.member) {
            guard case .powerLoss(let survival) = accident.kind else {
                return world.endProcess(accident.member)
            }
            world.kill(accident.member, survival)
        }
    }

    private func restart(_ member: Int, after stop: () -> Void) throws {
        close(routers[member])
        stop()
        try world.start(member, initialMembers: 3)
        routers[member] = router(of: member)
    }

    func holdElections(untilTerm term: UInt64) throws {
        while let leader = world.leader, world[leader].status.raft.term.rawValue < term {
            try kill(leader)
            for _ in 0..<400 where world.leader == nil { try tick() }
        }
    }

    func isolate(_ member: Int, milliseconds: UInt64) {
        guard partition == nil else { return }
        partition = (member, world.now + milliseconds)
        world.isolate(member)
    }
}
