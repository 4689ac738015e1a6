// CompactClient.swift: a client that compacts the store at random intervals.
// Belongs here: when to compact, and at which revision. Never here: checking responses (Checkers/).

@testable import Etcd

/// Compacts slightly behind the newest revision that any client has seen, or at a future revision.
final class CompactClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    /// Decides on physical compactions and on `rewrite`; a separate stream, so that other clients' draws do not change.
    private var random: RandomStream
    private var isStopped = false
    private(set) var isBusy = false

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        random = world.clients.randomStream(of: number)
    }

    func start() { scheduleNext() }

    func stop() { isStopped = true }

    private func scheduleNext() {
        world.schedule(after: world.clientRandom.heavyTail(mean: workload["every"])) { [self] in
            if !isStopped { compact() }
        }
    }

    /// Makes the leader rewrite stored values, by a format change or a defragmentation; the response is ignored.
    ///
    /// A value may be stored as a delta against an earlier version of its key, the base. A defragmentation replaces the
    /// bases that belong to compacted versions.
    private func rewrite() {
        let version = random.pick([0, 0, 1, 2, 2] as [UInt64]) ?? 0
        let request = FormatRequest.with { $0.version = version }
        let call = world.clients.call(
            random.below(world.nodes.count), version == 0 ? .defragment : .format,
            request.encoded(),
            onMessage: { _ in }, onEnd: { _ in })
        world.schedule(after: .seconds(1)) { call.cancel() }
    }

    private func compact() {
        if workload["rewrite"] > 0, random.chance(percent: workload["rewrite"]) { rewrite() }
        let newest = world.clients.newestRevision
        let behind = Int64(world.clientRandom.within(0...workload["behind"]))
        let ahead = Int64(world.clientRandom.within(0...workload["ahead"]))
        let revision = ahead > 0 ? newest + ahead : newest - behind
        guard revision > 1 else { return scheduleNext() }
        isBusy = true
        requestCompaction(for: revision)
    }

    /// Compacts, retrying at once while the revision is in the future, to race with the writes that create it.
    private func requestCompaction(for revision: Int64) {
        var message = CompactionRequest()
        message.revision = revision
        message.physical = random.chance(percent: workload["physical"])
        let isPhysical = message.physical
        world.clients.run(
            number, world.clientRandom.below(world.nodes.count), .compact(revision: revision),
            message: message.encoded(), timeout: .seconds(5)
        ) { [self] outcome in
            if case .refused(_, .futureRevision) = outcome, !isStopped {
                return requestCompaction(for: revision)
            }
            if isPhysical, case .answered = outcome { world.marks.reach(.rowsAwaited) }
            isBusy = false
            scheduleNext()
        }
    }
}
