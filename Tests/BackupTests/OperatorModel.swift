// OperatorModel.swift: random sequences of what operators and their machines do to a cluster with an archive.
// Belongs here: the actions. Never here: what has to hold after each (OperatorModel+Oracle.swift).
// A wrong clock that nothing ever contradicts cannot be noticed, so on a single node each fault of the clock ends
// within its action.

import Raft
import SimulationDisk
import Storage

@testable import Backup
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Offline

/// One run of the model.
final class OperatorModel {
    enum Action: CaseIterable {
        case write, wait, restart, changeFlags, moveLeader, jumpClock, restartWithWrongClock
        case runCopy, stopCopy, toggleMount, fillPlace, restore, takeBase, replaceMember
    }

    let time = ModelTime()
    let place: ModelPlace
    private(set) var production: ModelCluster
    /// A copy of production's data directories that runs with the same flags.
    private var copy: ModelCluster?
    /// The value that production had from each true time on; nil while no cluster was production.
    private(set) var truth: [(milliseconds: Int64, value: String?)] = []
    /// The revisions and values of the newest state that production has archived on the volume.
    private(set) var archived = ModelCluster.State(revision: 1, value: "")
    /// Whether a copy has written since production's last archived change, so that nothing shows it to be a copy.
    private(set) var isCopyUnnoticed = false
    /// Whether the members that could have noticed a copy were restarted first, so that it looks like a rollback.
    private(set) var hasCopyAsRollback = false
    /// Whether the backup volume was full after several jumps of the clock, which retention does not guard against.
    private(set) var mayRetentionBeShort = false
    /// Production's gaps when the backup volume was last mounted, or unmounted.
    private(set) var gapsAtMountChange = 0
    var generator: SeededGenerator
    /// How many commands have returned a state, by the kind of their point.
    var successes = (newest: 0, revision: 0, time: 0)
    private(set) var actions: [Action] = []
    let isPerMember: Bool
    private var writeCount = 0
    private var jumpCount = 0

    init(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        place = ModelPlace(time)
        // Keys and nonces are random, but no decision depends on them, and the sizes of files do not.
        if seed % 3 == 0 { place.keys = [try RecoveryKey()] }
        isPerMember = generator.next() % 5 == 0
        production = try ModelCluster(
            generator.next() % 3 == 0 ? 3 : 1,
            history: [ModelCluster.State(revision: 1, value: "")], time: time, place: place,
            isPerMember: isPerMember, seed: generator.next() | 1)
        self.generator = generator
        truth = [(time.milliseconds, "")]
    }

    func below(_ count: Int) -> Int { Int(generator.next() % UInt64(count)) }

    func pick<Element>(_ elements: [Element]) -> Element { elements[below(elements.count)] }

    /// Runs random actions, and then repairs everything.
    func run(actionCount: Int) throws {
        try pass(seconds: 3)
        // Each run leaves out some kinds, so that the others meet more often.
        let kinds = Action.allCases.filter { _ in below(3) > 0 } + [.write, .write, .wait]
        for _ in 0..<actionCount {
            actions.append(pick(kinds))
            try perform(actions[actions.count - 1])
            try checkCommands()
        }
        try repair()
        try checkRepaired()
    }

    private func perform(_ action: Action) throws {
        let member = below(production.processes.count)
        switch action {
        case .write: try write()
        case .wait:
            try pass(seconds: pick([10, 100, 4000, 90_000, 200_000]))
            try write()
        case .restart: try restart(member, hasFlags: production.processes[member].archiver != nil)
        case .changeFlags:
            try restart(member, hasFlags: production.processes[member].archiver == nil)
            try write()
        case .moveLeader:
            hasCopyAsRollback = hasCopyAsRollback || isCopyUnnoticed && member != production.leader
            try production.transferLeadership(to: member)
            try write()
        case .jumpClock: try jumpClock(of: member)
        case .restartWithWrongClock: try restartWithWrongClock(member)
        case .runCopy: try runCopy()
        case .stopCopy: copy = nil
        case .toggleMount: try setMounted(place.underlying != nil)
        case .fillPlace: try fillPlace()
        case .restore: try restore()
        case .takeBase: try takeBase()
        case .replaceMember:
            guard production.processes.count > 1 else { return }
            hasCopyAsRollback = hasCopyAsRollback || isCopyUnnoticed
            try production.replace(member)
            try pass(seconds: 2)
            try write()
        }
    }

    // MARK: time and writes

    /// Lets time pass: a second at a time at both ends, as the archive threads poll.
    private func pass(seconds: Int64) throws {
        var left = seconds
        while left > 0 {
            let step = left > 4 && seconds - left >= 4 ? left - 4 : 1
            time.milliseconds = time.milliseconds + 1000 * step
            left = left - step
            try production.poll()
            try copy?.poll()
        }
        guard
            let state = production.history.last(where: {
                $0.revision == production.archivedRevision
            })
        else {
            return
        }
        archived = state
    }

    private func write() throws {
        writeCount += 1
        try production.put("production \(writeCount)")
        truth.append((time.milliseconds, production.newest.value))
        try pass(seconds: isCopyUnnoticed ? 12 : 5)
        if archived.value == production.newest.value { isCopyUnnoticed = false }
        try checkAlerts()
    }

    private func restart(_ member: Int, hasFlags: Bool) throws {
        hasCopyAsRollback = hasCopyAsRollback || isCopyUnnoticed
        try production.restart(member, hasFlags: hasFlags, isGraceful: below(2) == 0)
        try pass(seconds: 2)
    }

    private func takeBase() throws {
        _ = production.world.ask(
            production.leader, .control(.archive(ArchiveRequest(.requestBase))))
        try pass(seconds: 12)
    }

    // MARK: clocks

    private func wrongSeconds() -> Int64 {
        jumpCount += 1
        return pick([-1, 1]) * pick([100, 3000, 2 * 86_400, 30 * 86_400])
    }

    private func jumpClock(of member: Int) throws {
        guard production.processes.count == 1 else {
            // The others outvote it for as long as it lasts.
            let wrong = below(3) > 0 ? wrongSeconds() : 0
            production.clocks.errors = production.clocks.errors.indices.map {
                $0 == member ? wrong : 0
            }
            return try write()
        }
        production.clocks.errors[0] = wrongSeconds()
        try write()
        if below(2) == 0 {
            try pass(seconds: 70)
            try write()
        }
        production.clocks.errors[0] = 0
        try below(2) == 0 ? write() : pass(seconds: 5)
    }

    private func restartWithWrongClock(_ member: Int) throws {
        guard production.clocks.errors.allSatisfy({ $0 == 0 }) else { return }
        // Nothing contradicts the wrong clock unless the writes on both sides of it have a time.
        try write()
        try pass(seconds: 70)
        try write()
        for error in [wrongSeconds(), 0] {
            production.clocks.errors[member] = error
            try restart(member, hasFlags: production.processes[member].archiver != nil)
            try error != 0 || below(2) == 0 ? write() : pass(seconds: 5)
        }
    }

    // MARK: copies and restores

    private func runCopy() throws {
        guard place.underlying == nil else { return }
        if copy == nil {
            let disks = production.processes.indices.map {
                production.world.disk(of: $0).copy(.everything)
            }
            copy = try ModelCluster(
                disks.count, stored: disks, ids: production.world.ids, history: production.history,
                time: time, place: place,
                isPerMember: isPerMember, seed: generator.next() | 1)
        }
        hasCopyAsRollback = hasCopyAsRollback || !isArchiving
        try pass(seconds: 2)
        try copy?.put("copy \(time.milliseconds)")
        isCopyUnnoticed = true
        try pass(seconds: 12)
    }

    /// Replaces production by a single node that is restored from one of its revisions.
    private func restore() throws {
        let state = pick(production.history)
        guard !isCopyUnnoticed, !hasCopyAsRollback, copy == nil, place.underlying == nil,
            let (target, rebuild) = try rebuilt(
                HistoryPoint(revision: state.revision), on: production.timeline)
        else { return }
        for member in production.processes.indices {
            production.stop(member, isGraceful: below(2) == 0)
        }
        time.milliseconds += 1000
        truth.append((time.milliseconds - 1000, nil))
        time.milliseconds += 10_000
        let disk = SimulatedDisk()
        let bump = Int64(pick([0, 1000, 1000]))
        try store(rebuild, on: disk, bump: bump)
        var history = production.history.filter { $0.revision <= target.revision }
        if bump > 0 {
            history.append(ModelCluster.State(revision: target.revision + bump, value: state.value))
        }
        production = try ModelCluster(
            1, stored: [disk], history: history, time: time, place: place, isPerMember: isPerMember,
            seed: generator.next() | 1)
        truth.append((time.milliseconds + 1000, state.value))
        try pass(seconds: 6)
        try checkAlerts()
    }

    /// What `martlet snapshot restore` does after the replay.
    private func store(_ rebuild: ArchiveRebuild, on disk: SimulatedDisk, bump: Int64) throws {
        let cluster = NewCluster(members: [ClusterWorld.row(0)], identity: ReplicaRig.identity)
        let builder = try StoreBuilder(
            path: ReplicaRig.directory, disk: disk, segmentBytes: 256 << 10)
        try builder.adopt(try rebuild.image())
        try builder.write { (connection) throws(StorageError) in
            try cluster.write(on: connection)
            try FormatTable(connection: connection).beginCluster()
            try RevisionBump(amount: bump, marksCompacted: bump > 0).write(on: connection)
        }
        try builder.finish(cluster.stored, seed: generator.next())
    }

    // MARK: the backup volume

    var isArchiving: Bool {
        let writers = isPerMember ? production.processes : [production.processes[production.leader]]
        return place.underlying == nil && writers.contains { $0.archiver != nil }
    }

    private func setMounted(_ isMounted: Bool) throws {
        guard isMounted != (place.underlying == nil), copy == nil, !isCopyUnnoticed else { return }
        place.underlying = isMounted ? nil : ModelPlace.Volume(time)
        gapsAtMountChange = production.gapCount
        try write()
    }

    private func fillPlace() throws {
        guard isArchiving, copy == nil else { return }
        mayRetentionBeShort = mayRetentionBeShort || jumpCount > 1
        try write()
        for _ in 0..<2 { try takeBase() }
        place.volume.capacity = place.volume.usedBytes
        try write()
        try pass(seconds: ModelCluster.retentionSeconds + 100)
        guard archived.value == production.newest.value else {
            throw ModelFailure(
                "a full place stays full, although it has bases beyond the retention")
        }
        place.volume.capacity = .max
        try pass(seconds: 5)
    }

    private func repair() throws {
        copy = nil
        production.clocks.errors = production.clocks.errors.map { _ in 0 }
        for member in production.processes.indices
        where production.processes[member].archiver == nil {
            try restart(member, hasFlags: true)
        }
        try setMounted(true)
        try write()
        try takeBase()
    }
}
