// MemberProcess+Snapshot.swift: fetches pages or a snapshot from another member, in chunks.
// Belongs here: the simulated transport. Never here: the protocol (Member/Transfer), storage (Storage/Snapshot).
// Source: Server/Peers/SnapshotExchange.swift, SnapshotSender.swift and SnapshotReceiver.swift.

import Storage

@testable import Member

final class SnapshotTransfer {
    /// The maximum number of concurrent outgoing transfers per process.
    private static let sendersMax = 2
    private static let chunkBytes = 16 << 10
    /// The maximum number of 64 KiB reads in the search for more corrupt pages; a real server uses a time limit
    /// instead.
    private static let searchReadsMax = 64

    private let source: MemberProcess
    private let target: MemberProcess
    private let fetch: SnapshotFetch
    /// The source's responder for the current request.
    private var reply: SnapshotResponder?
    private var isSending = false

    init(
        from source: MemberProcess, to target: MemberProcess, corruption: Corruption?,
        reaching index: UInt64
    ) {
        self.source = source
        self.target = target
        fetch = SnapshotFetch(
            corruption: corruption, of: target.store.pages, log: target.store.log,
            disk: target.node.disk,
            directory: MemberProcess.directoryPath, status: target.status.corruption,
            notify: target.add)
        fetch.indexMin = index
    }

    private var isPossible: Bool {
        // A permanently paused peer counts as a connection that timed out.
        source.isAlive && target.isAlive
            && source.node.pausedUntil < .never && target.node.pausedUntil < .never
            && source.world.network.isOpen(from: source.node.machine, to: target.node.machine)
            && source.world.network.isOpen(from: target.node.machine, to: source.node.machine)
            && source.world.network.canResolve(source.node, from: target.node.machine)
    }

    func begin() {
        guard isPossible, source.snapshotsSent < Self.sendersMax else { return fail() }
        source.snapshotsSent += 1
        isSending = true
        do throws(StorageError) {
            var reads = 0
            try fetch.search {
                reads += 1
                return reads <= Self.searchReadsMax
            }
            let step = try fetch.begin()
            if case .request(let request) = step { send(request) } else { handle(step) }
        } catch {
            fail(error)
        }
    }

    /// Sends a request to the source, encoding and decoding it on the way.
    private func send(_ request: SnapshotFetchRequest) {
        let (kind, bytes) = request.frame
        let opened = sending { () throws(StorageError) in
            try SnapshotFetchRequest(kind: kind, bytes: bytes).map {
                (request) throws(StorageError) in
                try SnapshotResponder(to: request, from: source.store.pages)
            }
        }
        guard let reply = opened ?? nil else { return fail() }
        self.reply = reply
        next()
    }

    /// Runs a step on the source; an error is traced and becomes nil, because the target does not learn its cause.
    private func sending<Result>(_ body: () throws(StorageError) -> Result) -> Result? {
        do throws(StorageError) {
            return try body()
        } catch {
            source.world.note(.snapshotFetched, source.node.machine, 0, 2, "not sent: \(error)")
            return nil
        }
    }

    private func next() {
        let world = source.world
        let delay = world.network.latency(from: source.node.machine, to: target.node.machine)
        world.schedule(at: world.now.after(microseconds: delay)) { [self] in deliver() }
    }

    private func deliver() {
        let world = source.world
        guard isPossible else { return fail() }
        for node in [source.node, target.node] where world.isPaused(node) {
            return node.parked.append { [self] in deliver() }
        }
        guard !world.buggify.fires(.brokenTransfer) else { return fail() }
        let bytesMax = world.buggify.fires(.tinyPiece) ? 1 : Self.chunkBytes
        let sent = sending { () throws(StorageError) in try reply?.next(bytesMax: bytesMax) }
        guard let (kind, bytes) = (sent ?? nil)?.frame,
            let chunk = TransferChunk(kind: kind, bytes: bytes)
        else { return fail() }
        do throws(StorageError) {
            handle(try fetch.take(chunk))
        } catch {
            fail(error)
        }
    }

    private func handle(_ step: SnapshotFetch.Step) {
        let world = target.world
        switch step {
        case .more: next()
        case .request(let request):
            noteRepaired()
            send(request)
        case .repaired, .postponed:
            noteRepaired()
            end()
        case .complete(let state):
            stopSending()
            world.note(.snapshotFetched, target.node.machine, state.index, 0)
            world.marks.reach(.snapshotFetched)
            world.end(target.node, .reinstall)
        case .unexpected: world.fail("snapshot", "received an unexpected snapshot chunk")
        }
    }

    private func noteRepaired() {
        target.world.note(
            .snapshotFetched, target.node.machine, 0, 3,
            "repaired \(fetch.repairedCount), left \(fetch.badPages)")
    }

    private func stopSending() {
        if isSending { source.snapshotsSent -= 1 }
        isSending = false
        reply = nil
    }

    /// - Parameter error: the error on the target; nil if the source stopped sending.
    private func fail(_ error: StorageError? = nil) {
        stopSending()
        guard target.isAlive else { return }
        if let error {
            target.world.note(.snapshotFetched, target.node.machine, 0, 1, "failed: \(error)")
        }
        target.world.marks.reach(.snapshotBrokenOff)
        end(error)
        guard error == nil else { return }
        do throws(StorageError) {
            try fetch.saveProgress()
        } catch {
            target.world.marks.reach(.stagingNotSaved)
        }
    }

    /// Ends the transfer and resumes checkpoints on the target's existing database.
    private func end(_ error: StorageError? = nil) {
        stopSending()
        target.fetchPlan.ended(error, now: target.tick)
        target.store.pages.resumeCheckpoints()
    }
}

extension MemberProcess {
    /// Starts fetching a snapshot; returns false if a fetch is running or was attempted recently.
    ///
    /// - Parameter corruption: the parts of the local database that cannot be trusted.
    @discardableResult
    func fetchSnapshot(from member: UInt64, corruption: Corruption?, reaching index: UInt64 = 0)
        -> Bool
    {
        guard fetchPlan.begin(now: tick) else { return false }
        // If the source is down, this counts as a failed attempt.
        guard let source = world.machine(of: member).flatMap({ world.nodes[$0].process }) else {
            fetchPlan.ended(nil, now: tick)
            return true
        }
        let delay = world.network.latency(from: node.machine, to: source.node.machine)
        let suspected = fetchPlan.untrustedPages(corruption)
        after(microseconds: delay) {
            $0.receiveSnapshot(from: source, corruption: suspected, reaching: index)
        }
        return true
    }

    private func receiveSnapshot(
        from source: MemberProcess, corruption: Corruption?, reaching index: UInt64
    ) {
        guard corruption == nil || store.pages.holdCheckpoints() else {
            return after(microseconds: .milliseconds(10)) {
                $0.receiveSnapshot(from: source, corruption: corruption, reaching: index)
            }
        }
        SnapshotTransfer(from: source, to: self, corruption: corruption, reaching: index).begin()
    }
}
