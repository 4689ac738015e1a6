// MemberProcess+Snapshot.swift: fetching pages or a snapshot from another member, piece by piece.
// Belongs here: the way between the two ends. Never here: what they say (Member/Transfer), pages and files
// (Storage/Snapshot).
// Source: Server/Peers/SnapshotExchange.swift, SnapshotSender.swift and SnapshotReceiver.swift.

import Storage

@testable import Member

/// One transfer between two processes.
final class SnapshotTransfer {
    /// Transfers that a process sends at once.
    private static let sendersMax = 2
    private static let pieceBytes = 16 << 10
    /// Reads of 64 KiB in the search for more bad pages: the time for it is bounded.
    private static let searchReadsMax = 64

    private let source: MemberProcess
    private let target: MemberProcess
    private let fetch: SnapshotFetch
    /// What the source answers now.
    private var reply: SnapshotReply?
    private var isSending = false

    init(
        from source: MemberProcess, to target: MemberProcess, damage: Corruption?,
        reaching index: UInt64
    ) {
        self.source = source
        self.target = target
        fetch = SnapshotFetch(
            damage, of: target.store.pages, target.store.log, disk: target.node.disk,
            directory: MemberProcess.directoryPath, tell: target.add)
        fetch.indexMin = index
    }

    private var isPossible: Bool {
        // A connection on which nothing comes for ever is given up.
        source.isAlive && target.isAlive
            && source.node.pausedUntil < .never && target.node.pausedUntil < .never
            && source.world.network.isOpen(from: source.node.place, to: target.node.place)
            && source.world.network.isOpen(from: target.node.place, to: source.node.place)
            && source.world.network.finds(source.node, from: target.node.place)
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
            ask(try fetch.begin())
        } catch {
            fail(error)
        }
    }

    /// Puts a question to the source, as it comes out of its frame.
    private func ask(_ question: SnapshotFetchRequest) {
        let (kind, bytes) = question.frame
        let opened = sending { () throws(StorageError) in
            try SnapshotFetchRequest(kind, bytes).map { (question) throws(StorageError) in
                try SnapshotReply(to: question, from: source.store.pages)
            }
        }
        guard let reply = opened ?? nil else { return fail() }
        self.reply = reply
        next()
    }

    /// What the source's end does; nil if it can't, of which the target learns no more than that.
    private func sending<Result>(_ body: () throws(StorageError) -> Result) -> Result? {
        do throws(StorageError) {
            return try body()
        } catch {
            source.world.note(.snapshotFetched, source.node.place, 0, 2, "not sent: \(error)")
            return nil
        }
    }

    private func next() {
        let world = source.world
        let delay = world.network.latency(from: source.node.place, to: target.node.place)
        world.schedule(at: world.now.after(microseconds: delay)) { [self] in deliver() }
    }

    private func deliver() {
        let world = source.world
        guard isPossible else { return fail() }
        for node in [source.node, target.node] where world.isPaused(node) {
            return node.parked.append { [self] in deliver() }
        }
        guard !world.chances.strikes(.brokenTransfer) else { return fail() }
        let bytesMax = world.chances.strikes(.tinyPiece) ? 1 : Self.pieceBytes
        let sent = sending { () throws(StorageError) in try reply?.next(bytesMax: bytesMax) }
        guard let (kind, bytes) = (sent ?? nil)?.frame, let piece = TransferPiece(kind, bytes)
        else { return fail() }
        do throws(StorageError) {
            follow(try fetch.take(piece))
        } catch {
            fail(error)
        }
    }

    private func follow(_ step: SnapshotFetch.Step) {
        let world = target.world
        switch step {
        case .more: next()
        case .ask(let question):
            noteMended()
            ask(question)
        case .mended:
            noteMended()
            end()
        case .complete(let state):
            stopSending()
            world.note(.snapshotFetched, target.node.place, state.index, 0)
            world.marks.reach(.snapshotFetched)
            world.end(target.node, .reinstall)
        case .outOfPlace: world.fail("snapshot", "received an unexpected snapshot chunk")
        }
    }

    private func noteMended() {
        target.world.note(
            .snapshotFetched, target.node.place, 0, 3,
            "repaired \(fetch.mendedCount), left \(fetch.badPages)")
    }

    private func stopSending() {
        if isSending { source.snapshotsSent -= 1 }
        isSending = false
        reply = nil
    }

    /// - Parameter error: what was wrong at the target's end; nil if nothing came any more.
    private func fail(_ error: StorageError? = nil) {
        stopSending()
        guard target.isAlive else { return }
        if let error {
            target.world.note(.snapshotFetched, target.node.place, 0, 1, "failed: \(error)")
        }
        target.world.marks.reach(.snapshotBrokenOff)
        end(error)
        guard error == nil else { return }
        do throws(StorageError) {
            try fetch.breakOff()
        } catch {
            target.world.marks.reach(.stagingNotSaved)
        }
    }

    /// Lets the target go on with the database that it has.
    private func end(_ error: StorageError? = nil) {
        stopSending()
        target.fetchPlan.ended(error, now: target.tick)
        target.store.pages.resumeCheckpoints()
    }
}

extension MemberProcess {
    /// Begins to fetch a snapshot; false if one is being fetched, or was tried a moment ago.
    ///
    /// - Parameter damage: what of the own database must not be relied on.
    @discardableResult
    func fetchSnapshot(from member: UInt64, damage: Corruption?, reaching index: UInt64 = 0) -> Bool
    {
        guard fetchPlan.begin(now: tick) else { return false }
        // One that is down is dialled in vain.
        guard let source = world.place(of: member).flatMap({ world.nodes[$0].process }) else {
            fetchPlan.ended(nil, now: tick)
            return true
        }
        let delay = world.network.latency(from: node.place, to: source.node.place)
        let doubted = fetchPlan.doubting(damage)
        after(microseconds: delay) {
            $0.receiveSnapshot(from: source, damage: doubted, reaching: index)
        }
        return true
    }

    private func receiveSnapshot(
        from source: MemberProcess, damage: Corruption?, reaching index: UInt64
    ) {
        guard damage == nil || store.pages.holdCheckpoints() else {
            return after(microseconds: .milliseconds(10)) {
                $0.receiveSnapshot(from: source, damage: damage, reaching: index)
            }
        }
        SnapshotTransfer(from: source, to: self, damage: damage, reaching: index).begin()
    }
}
