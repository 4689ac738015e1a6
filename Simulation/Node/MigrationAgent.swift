// MigrationAgent.swift: a machine with an etcd member's data, until the in-place migration completes.
// Belongs here: requests, responses, crashes. Elsewhere: pages (MigrationAgent+Pages.swift). Never here: the decision
// (Member/Migration), the etcd data (EtcdClusterData.swift).
// Source: MigrationSession.swift and EtcdMigration.swift, whose order of steps this follows.

import Raft
import Storage

@testable import Etcd
@testable import Member
@testable import Offline

/// One machine's part in the migration.
final class MigrationAgent {
    unowned(unsafe) let world: World
    unowned(unsafe) let node: SimulatedNode
    let etcdCluster: EtcdClusterData
    let etcdData: EtcdMemberData
    /// The running process's voting state; nil while the process is down.
    private(set) var vote: MigrationVote?
    private var files: MigrationFiles?
    private(set) var directory: DataDirectory?
    /// Distinguishes this process from earlier and later ones on the machine.
    private(set) var number = 0
    var workEnds: Moment?
    var random: RandomStream

    /// The crash rate during the fault phase; no crashes are injected afterward.
    private static let crashesPerThousandTurns: UInt64 = 8

    /// - Parameter earlierStarts: how often an earlier migration started; keeps the marker in `makePages` unique.
    init(
        world: World, node: SimulatedNode, etcdCluster: EtcdClusterData, etcdData: EtcdMemberData,
        earlierStarts: Int = 0
    ) {
        number = earlierStarts
        self.world = world
        self.node = node
        self.etcdCluster = etcdCluster
        self.etcdData = etcdData
        random = RandomStream(seed: world.setup.seed, .node, number: 1 << 40 | UInt64(node.machine))
    }

    // MARK: lifecycle

    func start() {
        guard vote == nil else { return }
        number += 1
        do throws(StorageError) {
            let directory = try DataDirectory(
                path: MemberProcess.directoryPath, disk: node.disk)
            let files = MigrationFiles(directory)
            self.directory = directory
            self.files = files
            vote = MigrationVote(
                identity: etcdData.identity(of: node),
                voters: etcdData.rows.filter { $0.role == .voter }.map(\.member),
                state: try files.state() ?? MigrationState(etcdData.outline), seed: random.next(),
                now: tick)
            schedule(after: 1)
        } catch {
            restart(after: .milliseconds(100))
        }
    }

    var tick: Tick { node.clock.tick(at: world.now) }

    private func schedule(after microseconds: UInt64) {
        let number = number
        world.schedule(after: microseconds) { [self] in
            if self.number == number, vote != nil { turn() }
        }
    }

    private func restart(after delay: UInt64) {
        vote = nil
        files = nil
        directory = nil
        workEnds = nil
        world.schedule(after: delay) { [self] in if node.migration === self { world.start(node) } }
    }

    func crash() {
        world.faults.count(.crash)
        if random.chance(percent: 50) {
            node.disk.powerLost(random.pick(PowerLoss.allCases) ?? .nothing)
        } else {
            node.disk.processEnded()
        }
        restart(after: random.within(UInt64.milliseconds(1)...UInt64.seconds(3)))
    }

    private func turn() {
        if !world.plan.isOver, random.within(0...999) < Self.crashesPerThousandTurns {
            return crash()
        }
        work()
        guard let vote else { return }
        guard !vote.isComplete else { return begin(vote.state) }
        for other in world.nodes where other !== node && isMember(other.identity.member.rawValue) {
            sendRequest(other)
        }
        schedule(after: random.within(UInt64.milliseconds(20)...UInt64.milliseconds(80)))
    }

    /// Mutates `vote` and persists its state; returns nil if the process is down or crashes on a failed write.
    func change<Result>(_ body: (inout MigrationVote) -> Result) -> Result? {
        guard var vote, let files else { return nil }
        let before = vote.state
        let result = body(&vote)
        self.vote = vote
        guard vote.state != before else { return result }
        do throws(StorageError) {
            try files.save(vote.state)
            etcdCluster.noteSaved(vote.state, by: node.identity.member.rawValue)
            return result
        } catch {
            crash()
            return nil
        }
    }

    // MARK: requests

    private func sendRequest(_ other: SimulatedNode) {
        guard let request = change({ $0.nextRequest(at: tick) }) ?? nil else { return }
        let number = number
        transmit(from: node.machine, to: other.machine) { [self] in
            guard let response = other.migrationResponse(to: request) else { return }
            transmit(from: other.machine, to: node.machine) { [self] in
                guard self.number == number else { return }
                if let theirs = other.migration?.etcdData {
                    etcdCluster.check(response, of: theirs, to: etcdData)
                }
                _ = change { $0.receive(response, to: request, at: tick) }
            }
        }
    }

    /// Runs `arrive` after the network latency, unless the message is blocked or lost.
    private func transmit(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard world.network.isOpen(from: from, to: to),
            !random.chance(perMillion: world.network.settings.losses)
        else { return }
        world.schedule(after: world.network.latency(from: from, to: to), arrive)
    }

    /// Handles a request; returns nil if the process is down or the sender is not a known member.
    fileprivate func respond(to request: MigrationRequest) -> MigrationResponse? {
        guard isMember(request.from) else { return nil }
        return change { $0.respond(to: request, at: tick) }
    }

    private func isMember(_ id: UInt64) -> Bool { etcdData.rows.contains { $0.id == id } }

    /// Ends the migration and restarts the machine as a member.
    func end() {
        vote = nil
        files = nil
        directory = nil
        number += 1
        node.disk.processEnded()
        node.migration = nil
        world.start(node)
    }
}

extension SimulatedNode {
    /// Handles a migration request, during or after this machine's migration; nil if there is no response.
    fileprivate func migrationResponse(to request: MigrationRequest) -> MigrationResponse? {
        if let migration { return migration.respond(to: request) }
        guard let process else { return nil }
        do {
            guard let bytes = try process.migration?.respond(to: request.encoded(), by: identity)
            else { return nil }
            return try MigrationResponse(decoding: bytes)
        } catch {
            process.world.fail(
                "codec", "a migration message cannot be decoded: \(error)")
            return nil
        }
    }
}
