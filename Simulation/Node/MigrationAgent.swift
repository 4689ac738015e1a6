// MigrationAgent.swift: a machine with an etcd member's data, until the in-place migration completes.
// Belongs here: requests, responses, crashes. Elsewhere: +Pages. Never here: the decision (Member/Migration), the
// etcd data (EtcdClusterData.swift).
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
    /// The process; nil while it is down.
    private(set) var vote: MigrationVote?
    private var files: MigrationFiles?
    private(set) var directory: DataDirectory?
    /// Tells this process from others on the machine.
    private(set) var number = 0
    var workEnds: Moment?
    var random: RandomStream

    /// How often of a thousand turns a process dies, as long as there are faults.
    private static let crashesPerThousandTurns: UInt64 = 8

    /// - Parameter earlierStarts: processes of an earlier migration; pages are told apart by their maker's number.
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

    // MARK: life

    /// Starts the process, unless it runs.
    func start() {
        guard vote == nil else { return }
        number += 1
        do throws(StorageError) {
            let directory = try DataDirectory(
                path: MemberProcess.directoryPath, disk: node.disk)
            let files = MigrationFiles(directory)
            (self.directory, self.files) = (directory, files)
            vote = MigrationVote(
                identity: etcdData.identity(of: node),
                voters: etcdData.rows.filter { $0.role == .voter }.map(\.id),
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
        (vote, files, directory, workEnds) = (nil, nil, nil, nil)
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
        if !world.plan.isOver, random.within(0...999) < Self.crashesPerThousandTurns { return crash() }
        work()
        guard let vote else { return }
        guard !vote.isComplete else { return begin(vote.state) }
        for other in world.nodes where other !== node && isMember(other.identity.memberID) {
            sendRequest(other)
        }
        schedule(after: random.within(UInt64.milliseconds(20)...UInt64.milliseconds(80)))
    }

    /// Changes the vote, and writes down what it promises by that; nil if that fails, which ends the process.
    func change<Result>(_ body: (inout MigrationVote) -> Result) -> Result? {
        guard var vote, let files else { return nil }
        let before = vote.state
        let result = body(&vote)
        self.vote = vote
        guard vote.state != before else { return result }
        do throws(StorageError) {
            try files.save(vote.state)
            etcdCluster.noteSaved(vote.state, by: node.identity.memberID)
            return result
        } catch {
            crash()
            return nil
        }
    }

    // MARK: questions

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

    /// Brings something to another machine, if the network lets it through.
    private func transmit(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard world.network.isOpen(from: from, to: to),
            !random.chance(perMillion: world.network.settings.losses)
        else { return }
        world.schedule(after: world.network.latency(from: from, to: to), arrive)
    }

    /// What this machine says; nil while its process is down, and for who is no member as far as it knows.
    fileprivate func respond(to request: MigrationRequest) -> MigrationResponse? {
        guard isMember(request.from) else { return nil }
        return change { $0.respond(to: request, at: tick) }
    }

    private func isMember(_ id: UInt64) -> Bool { etcdData.rows.contains { $0.id == id } }

    /// It has become a member of a cluster that runs.
    func end() {
        (vote, files, directory) = (nil, nil, nil)
        number += 1
        node.disk.processEnded()
        node.migration = nil
        world.start(node)
    }
}

extension SimulatedNode {
    /// What a machine says to one that comes from etcd; nil if no process runs, or it has nothing to say.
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
