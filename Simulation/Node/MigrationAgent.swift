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
    let heritage: EtcdClusterData
    let legacy: EtcdMemberData
    /// The process; nil while it is down.
    private(set) var vote: MigrationVote?
    private var files: MigrationFiles?
    private(set) var directory: DataDirectory?
    /// Tells this process from others on the machine.
    private(set) var number = 0
    var workEnds: Moment?
    var dice: RandomStream

    /// How often of a thousand turns a process dies, as long as there are faults.
    private static let deathsPerThousandTurns: UInt64 = 8

    /// - Parameter earlierStarts: processes of an earlier migration; pages are told apart by their maker's number.
    init(
        world: World, node: SimulatedNode, heritage: EtcdClusterData, legacy: EtcdMemberData,
        earlierStarts: Int = 0
    ) {
        number = earlierStarts
        self.world = world
        self.node = node
        self.heritage = heritage
        self.legacy = legacy
        dice = RandomStream(seed: world.setup.seed, .node, number: 1 << 40 | UInt64(node.place))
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
                identity: legacy.identity(of: node),
                voters: legacy.rows.filter { $0.role == .voter }.map(\.id),
                state: try files.state() ?? MigrationState(legacy.outline), seed: dice.next(),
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
        world.schedule(after: delay) { [self] in if node.takeover === self { world.start(node) } }
    }

    func die() {
        world.faults.count(.crash)
        if dice.chance(percent: 50) {
            node.disk.powerLost(dice.pick(PowerLoss.allCases) ?? .nothing)
        } else {
            node.disk.processEnded()
        }
        restart(after: dice.within(UInt64.milliseconds(1)...UInt64.seconds(3)))
    }

    private func turn() {
        if !world.plan.isOver, dice.within(0...999) < Self.deathsPerThousandTurns { return die() }
        work()
        guard let vote else { return }
        guard !vote.isOver else { return begin(vote.state) }
        for other in world.nodes where other !== node && isMember(other.identity.memberID) {
            ask(other)
        }
        schedule(after: dice.within(UInt64.milliseconds(20)...UInt64.milliseconds(80)))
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
            heritage.noteSaved(vote.state, by: node.identity.memberID)
            return result
        } catch {
            die()
            return nil
        }
    }

    // MARK: questions

    private func ask(_ other: SimulatedNode) {
        guard let question = change({ $0.question(at: tick) }) ?? nil else { return }
        let number = number
        carry(from: node.place, to: other.place) { [self] in
            guard let answer = other.takeoverAnswer(to: question) else { return }
            carry(from: other.place, to: node.place) { [self] in
                guard self.number == number else { return }
                if let theirs = other.takeover?.legacy {
                    heritage.judge(answer, of: theirs, to: legacy)
                }
                _ = change { $0.take(answer, to: question, at: tick) }
            }
        }
    }

    /// Brings something to another machine, if the network lets it through.
    private func carry(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard world.network.isOpen(from: from, to: to),
            !dice.chance(perMillion: world.network.settings.losses)
        else { return }
        world.schedule(after: world.network.latency(from: from, to: to), arrive)
    }

    /// What this machine says; nil while its process is down, and for who is no member as far as it knows.
    fileprivate func answer(to question: MigrationRequest) -> MigrationResponse? {
        guard isMember(question.from) else { return nil }
        return change { $0.answer(to: question, at: tick) }
    }

    private func isMember(_ id: UInt64) -> Bool { legacy.rows.contains { $0.id == id } }

    /// It has become a member of a cluster that runs.
    func end() {
        (vote, files, directory) = (nil, nil, nil)
        number += 1
        node.disk.processEnded()
        node.takeover = nil
        world.start(node)
    }
}

extension SimulatedNode {
    /// What a machine says to one that comes from etcd; nil if no process runs, or it has nothing to say.
    fileprivate func takeoverAnswer(to question: MigrationRequest) -> MigrationResponse? {
        if let takeover { return takeover.answer(to: question) }
        guard let process else { return nil }
        do {
            guard let bytes = try process.takeover?.answer(to: question.encoded(), by: identity)
            else { return nil }
            return try MigrationResponse(decoding: bytes)
        } catch {
            process.world.fail(
                "codec", "a migration message cannot be decoded: \(error)")
            return nil
        }
    }
}
