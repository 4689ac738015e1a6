// CompactClient.swift: a client that forgets old revisions now and then.
// Belongs here: when, and how far. Never here: whether answers are right (Checkers/).

@testable import Etcd

/// Compacts behind the newest revision that any client knows, or up to one that is not there yet.
final class CompactClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    /// Decides which answers wait until the rows are gone.
    private var random: RandomStream
    private var isStopped = false
    private(set) var isBusy = false

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        random = world.clients.random(of: number)
    }

    func start() { scheduleNext() }

    func stop() { isStopped = true }

    private func scheduleNext() {
        world.schedule(after: world.clientRandom.heavyTail(mean: workload["every"])) { [self] in
            if !isStopped { compact() }
        }
    }

    /// Asks for another format, or for the defragmentation that replaces stale bases; no response is judged.
    private func rewrite() {
        let version = random.pick([0, 0, 1, 2, 2] as [UInt64]) ?? 0
        let request = FormatRequest.with { $0.version = version }
        let call = world.clients.call(
            random.below(world.nodes.count), version == 0 ? .defragment : .format, request.encoded(),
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

    /// Asks again at once while the revision is not there: so the request comes with the writes that make it.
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
