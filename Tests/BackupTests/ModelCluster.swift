// ModelCluster.swift: a cluster of real replicas with their archivers, on the model's clocks.
// Belongs here: what its processes do without an operator. Never here: operators' actions (OperatorModel.swift).
// Source: Server/Backup/ArchiveThread.swift. Raft has a clock of its own, so that days can pass in one step.

import Raft
import SimulationDisk
import Storage

@testable import Backup
@testable import Etcd
@testable import Member
@testable import MemberTestSupport

/// One cluster: production, a copy of it, or a restore.
final class ModelCluster {
    static let rpoMilliseconds: UInt64 = 2000
    static let retentionSeconds: Int64 = 3 * 86_400

    /// By how many seconds each member's wall clock is wrong.
    final class Clocks: @unchecked Sendable {
        // @unchecked Sendable: a model runs on one thread.
        let time: ModelTime
        var errors: [Int64]

        init(_ time: ModelTime, count: Int) {
            self.time = time
            errors = Array(repeating: 0, count: count)
        }

        func read(_ member: Int) -> ClockReading {
            let offsets = errors.map { 1000 * (ModelTime.startSecond + $0) }
            return ClockReading(
                wall: offsets[member] + time.milliseconds, monotonic: time.milliseconds,
                peerOffsets: offsets.indices.filter { $0 != member }.map { offsets[$0] })
        }
    }

    /// The state of one member process.
    struct Process {
        let archiver: Archiver?
        var monitor: ArchiveMonitor
        var hadTurn = false
        var clockWatch = ClockMonitor()
    }

    /// One state of the cluster, which its only key identifies.
    struct State {
        let revision: Int64
        let value: String
    }

    let world: ClusterWorld
    let clocks: Clocks
    private(set) var processes: [Process] = []
    var history: [State]
    /// The gaps that its members have reported.
    private(set) var gapCount = 0
    /// The newest revision that it has archived on the mounted volume.
    private(set) var archivedRevision: Int64 = 0
    private let place: ModelPlace
    private let isPerMember: Bool
    private var generator: SeededGenerator

    init(
        _ count: Int, stored: [SimulatedDisk] = [], ids: [UInt64]? = nil, history: [State],
        time: ModelTime,
        place: ModelPlace,
        isPerMember: Bool, seed: UInt64
    ) throws {
        let clocks = Clocks(time, count: count)
        self.clocks = clocks
        self.history = history
        self.place = place
        self.isPerMember = isPerMember
        generator = SeededGenerator(seed: seed)
        world = try ClusterWorld(count, stored: stored, ids: ids) { settings in
            let member =
                (0..<count).first { ClusterWorld.row($0).name == settings.member.name } ?? 0
            settings.readClocks = { clocks.read(member) }
            settings.incarnation = seed
        }
        processes = (0..<count).map { process(of: $0, hasFlags: true) }
        try awaitLeader()
    }

    var leader: Int { world.leader ?? 0 }
    var newest: State { history[history.count - 1] }
    var timeline: UInt64 {
        StoreTimeline.id(ofIncarnation: Int64(bitPattern: world[leader].status.replica.incarnation))
    }
    private var now: Tick { Tick(milliseconds: UInt64(clocks.time.milliseconds)) }

    /// What a member's metrics show.
    func progress(on member: Int) -> ArchiveProgress { processes[member].monitor.progress(at: now) }

    private func process(of member: Int, hasFlags: Bool) -> Process {
        var settings = ArchiverSettings(
            rpoMilliseconds: Self.rpoMilliseconds, retentionSeconds: Self.retentionSeconds)
        settings.destination = place.location
        settings.member = isPerMember ? MemberID(world.ids[member]) : .nobody
        settings.startSecond = clocks.read(member).second
        let archiver = Archiver(
            settings, store: place.opened(place), pages: world[member].pages,
            log: world[member].log,
            seed: generator.next()
        ) { [unowned self] event in
            if case .gap = event { gapCount += 1 }
        }
        return Process(
            archiver: hasFlags ? archiver : nil,
            monitor: ArchiveMonitor(member: MemberID(world.ids[member]), now: now))
    }

    private func moment(of member: Int) -> Archiver.StepContext {
        Archiver.StepContext(now: now, clocks: clocks.read(member), status: world[member].status)
    }

    private func awaitLeader() throws {
        guard world.awaitLeader() != nil else { throw ModelFailure("no leader is elected") }
    }

    func put(_ value: String) throws {
        guard case .response = world.ask(leader, .put("k", value)) else {
            throw ModelFailure("a put failed")
        }
        history.append(State(revision: world[leader].status.published.revision, value: value))
    }

    /// Stops a member, as SIGTERM does or as SIGKILL does.
    func stop(_ member: Int, isGraceful: Bool) {
        guard isGraceful, let archiver = processes[member].archiver else { return }
        guard run(archiver, of: member, isLast: true) else { return }
        do throws(ArchiveError) {
            try archiver.confirmEnd(at: moment(of: member))
        } catch {
            // The backup volume is full, or unmounted.
            return
        }
    }

    func restart(_ member: Int, hasFlags: Bool, isGraceful: Bool) throws {
        stop(member, isGraceful: isGraceful)
        world.kill(member, .everything)
        try world.start(member, initialMembers: processes.count)
        processes[member] = process(of: member, hasFlags: hasFlags)
        try awaitLeader()
        world.run(milliseconds: 200)
    }

    /// Loses a member with its disk, removes it, and adds an empty one with the backup flags.
    func replace(_ member: Int) throws {
        try world.lose(member)
        try awaitLeader()
        // Long enough for contacts to count in a membership change (K3).
        world.run(milliseconds: 6000)
        let addition = MemberAddRequest(
            peerURLs: ClusterWorld.row(member).peerURLs, isLearner: false)
        guard
            case .response = world.ask(
                leader, .memberRemove(MemberRemoveRequest(id: world.ids[member]))),
            case .response(let bytes) = world.ask(
                leader, .memberAdd(addition, nonce: generator.next()))
        else { throw ModelFailure("a member could not be replaced") }
        try world.join(id: try MemberAddResponse(decoding: bytes).added.id, replacing: member)
        world.run(milliseconds: 1500)
        processes[member] = process(of: member, hasFlags: true)
    }

    func transferLeadership(to member: Int) throws {
        guard member != leader else { return }
        _ = world.ask(leader, .moveLeader(to: MemberID(world.ids[member])))
        try awaitLeader()
    }

    /// Whether the archiver's steps succeeded.
    private func run(_ archiver: Archiver, of member: Int, isLast: Bool) -> Bool {
        defer {
            if place.underlying == nil {
                archivedRevision = max(archivedRevision, archiver.progress.revision)
            }
        }
        do throws(ArchiveError) {
            var steps = 0
            while try archiver.step(at: moment(of: member), isLast: isLast), steps < 1000 {
                steps += 1
            }
            return true
        } catch {
            return false
        }
    }

    /// One poll of each member's archive thread, and the reports between the members.
    func poll() throws {
        let newest = try world[leader].read { (reader, _) throws(StorageError) in
            try RevisionTimes(connection: reader.connection).span(atOrBefore: .max)?.second ?? 0
        }
        let reading = clocks.read(leader)
        let term = world[leader].status.raft.term.rawValue
        if processes[leader].clockWatch.isCheckDue(reading, term: term, newest: { newest }) {
            _ = world.ask(leader, .control(.archive(ArchiveRequest(.checkClock))))
        }
        for member in processes.indices {
            let record = try world[member].read { (reader, _) throws(StorageError) in
                try ArchiveRecord(storedOn: reader.connection)
            }
            let archiver = processes[member].archiver
            let hasTurn = isPerMember || member == leader
            if let archiver, hasTurn {
                _ = run(archiver, of: member, isLast: false)
                processes[member].monitor.noteWriting(
                    archiver.progress, completeAt: archiver.completeAt)
                if let request = archiver.registration(replacing: record) {
                    _ = world.ask(member, .control(.archive(request)))
                }
            } else {
                if let archiver, processes[member].hadTurn {
                    _ = run(archiver, of: member, isLast: true)
                }
                archiver?.suspend()
                processes[member].monitor.noteIdle(
                    record: archiver == nil ? record : nil,
                    leader: MemberID(world.ids[leader]),
                    state: (
                        world[member].status.published.databaseHash,
                        world[member].status.published.revision
                    ),
                    now: now)
            }
            processes[member].hadTurn = hasTurn
        }
        for sender in processes.indices {
            let report = progress(on: sender)
            guard sender == leader || report.writer == world.ids[sender] else { continue }
            for member in processes.indices where member != sender {
                processes[member].monitor.receive(
                    report, from: MemberID(world.ids[sender]), now: now)
            }
        }
    }
}
