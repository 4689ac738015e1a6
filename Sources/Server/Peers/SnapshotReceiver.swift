// SnapshotReceiver.swift: fetches one snapshot, or individual pages, from another member on a dedicated thread.
// Belongs here: the connection, and the queue between it and the disk. Never here: the transfer protocol
// (Member/Transfer), pages and files (Storage).
// Invariant: at most `waitingBytesMax` plus one frame is queued in memory; beyond that, reading pauses.

internal import Calls
internal import DequeModule
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Raft
internal import Storage
internal import Transport

/// Fetches one snapshot, or only individual pages if they suffice to repair the corruption.
///
/// The thread exits after a complete transfer. An interrupted one leaves staged pages for a retry that may never come,
/// so the thread stays until log replication has made them obsolete, and then deletes them.
final class SnapshotReceiver: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    private let member: MemberID
    private let pages: PageStore
    private let log: LogStore
    private let corruption: Corruption?
    private let disk: any Disk
    private let directory: String
    private let counts: TransferCounts
    private let logger: Logger
    private let notify: @Sendable (ReplicaNotification) -> Void
    private let ended: @Sendable (_ isComplete: Bool, StorageError?) -> Void
    private let worker = Worker("snapshot fetch")
    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var waiting = Deque<(kind: PeerFrame, bytes: [UInt8])>()
    private var waitingBytes = 0
    private var isPaused = false
    private var isClosed = false
    private var connection: PeerConnection?

    private static let waitingBytesMax = 8 << 20
    /// How often to check whether a running checkpoint has finished.
    private static let pollNanoseconds: UInt64 = 10_000_000
    /// How often to check whether the staged pages have become obsolete.
    private static let leftoverPollMilliseconds: UInt64 = 1000
    /// How often a transfer saves and logs its progress.
    private static let progressNanoseconds: UInt64 = 5_000_000_000
    /// The time limit for finding more corrupt pages, so that a failing disk cannot block the repair of known ones.
    private static let searchNanoseconds: UInt64 = 5_000_000_000

    private enum Outcome { case interrupted, repaired, complete }

    /// - Parameters:
    ///   - notify: reports changes in the state of the database file to the replica.
    ///   - ended: called when the transfer ends; `isComplete` means that a snapshot is ready to be installed.
    init(
        member: MemberID, pages: PageStore, log: LogStore, corruption: Corruption?, disk: any Disk,
        directory: String, counts: TransferCounts, logger: Logger,
        notify: @escaping @Sendable (ReplicaNotification) -> Void,
        ended: @escaping @Sendable (_ isComplete: Bool, StorageError?) -> Void
    ) {
        self.member = member
        self.pages = pages
        self.log = log
        self.corruption = corruption
        self.disk = disk
        self.directory = directory
        self.counts = counts
        self.logger = logger
        self.notify = notify
        self.ended = ended
    }

    /// Starts the thread, which first stops and joins `previous`, the owner of any staged pages.
    func start(
        urls: [PeerURL], reaching index: LogIndex, over network: PeerNetwork,
        after previous: SnapshotReceiver?
    ) {
        worker.start { [self] in
            previous?.stop()
            previous?.join()
            let startedAt = MonotonicClock.nanoseconds
            var outcome = Outcome.interrupted
            var failure: StorageError?
            counts.began()
            do throws(StorageError) {
                outcome = try run(urls: urls, reaching: index, over: network)
            } catch {
                failure = error
                let message: Logger.Message =
                    switch error {
                    case .logDivergence: "refused a snapshot of another history"
                    default: "failed to fetch a snapshot; will retry"
                    }
                logger.warning(message, metadata: ["member": "\(memberText)", "error": "\(error)"])
            }
            close()
            counts.ended(
                isComplete: outcome != .interrupted,
                nanoseconds: MonotonicClock.nanoseconds - startedAt)
            ended(outcome == .complete, failure)
            if outcome != .complete { discardLeftovers() }
        }
    }

    /// Deletes the staged pages of an interrupted transfer once they are obsolete, unless this receiver is stopped
    /// first.
    private func discardLeftovers() {
        while worker.wait(milliseconds: Self.leftoverPollMilliseconds) {
            do throws(StorageError) {
                let isGone = try SnapshotStaging.discard(
                    supersededBy: pages.checkpointState.index, disk: disk, directory: directory)
                if isGone { return }
            } catch {
                // The next start deletes them if they are obsolete.
                return
            }
        }
    }

    private var memberText: String { member.idText }

    private func run(
        urls: [PeerURL], reaching index: LogIndex, over network: PeerNetwork
    ) throws(StorageError) -> Outcome {
        guard corruption == nil || holdCheckpoints() else { return .interrupted }
        let fetch = SnapshotFetch(
            corruption: corruption, of: pages, log: log, disk: disk, directory: directory,
            status: network.inbox.status.corruption, notify: notify)
        fetch.indexMin = index.rawValue
        defer { log(repairedBy: fetch) }
        try search(for: fetch)
        guard let connection = connect(urls, network) else { return .interrupted }
        var next: SnapshotFetch.Step? = try fetch.begin()
        while let step = next {
            switch step {
            case .request(let request):
                next = sendRequest(request, over: connection) ? try receiveResponse(to: fetch) : nil
            case .postponed(let reason):
                logger.info(
                    "postponed a snapshot",
                    metadata: ["member": "\(memberText)", "reason": "\(reason)"])
                return .interrupted
            case .repaired: return .repaired
            case .complete(let state):
                logger.info("fetched a snapshot", metadata: ["index": "\(state.index)"])
                return .complete
            case .more, .unexpected:
                logger.warning(
                    "received a malformed snapshot",
                    metadata: ["member": "\(memberText)"])
                return .interrupted
            }
        }
        return .interrupted
    }

    private func sendRequest(_ request: SnapshotFetchRequest, over connection: PeerConnection)
        -> Bool
    {
        let (kind, bytes) = request.frame
        guard connection.send(kind: kind.rawValue, bytes) else { return false }
        if case .state = request {
            logger.info("fetching a snapshot", metadata: ["member": "\(memberText)"])
        }
        return true
    }

    /// Consumes the chunks of one response, and returns the next step; nil if the transfer was interrupted.
    private func receiveResponse(to fetch: SnapshotFetch) throws(StorageError) -> SnapshotFetch
        .Step?
    {
        var savedAt = MonotonicClock.nanoseconds
        while let (kind, bytes) = next() {
            guard let chunk = TransferChunk(kind: kind, bytes: bytes) else { return .unexpected }
            let step = try fetch.take(chunk)
            guard case .more = step else { return step }
            guard MonotonicClock.nanoseconds - savedAt > Self.progressNanoseconds,
                let percent = fetch.percent
            else { continue }
            try fetch.saveProgress()
            savedAt = MonotonicClock.nanoseconds
            logger.info("receiving a snapshot", metadata: ["percent": "\(percent)"])
        }
        try fetch.saveProgress()
        return nil
    }

    private func log(repairedBy fetch: SnapshotFetch) {
        guard fetch.repairedCount > 0 else { return }
        logger.warning(
            "repaired database pages from another member's copies",
            metadata: [
                "member": "\(memberText)", "pages": "\(fetch.repairedCount)",
                "of": "\(fetch.repairedCount + fetch.badPages.count)",
            ])
    }

    /// Pauses checkpoints, which could make the corrupt file newer than the snapshot; false if the transfer closed.
    private func holdCheckpoints() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isClosed {
            if pages.holdCheckpoints() { return true }
            changed.wait(
                monitor, untilNanoseconds: MonotonicClock.nanoseconds + Self.pollNanoseconds)
        }
        return false
    }

    /// Searches for more corrupt pages near the known ones.
    private func search(for fetch: SnapshotFetch) throws(StorageError) {
        let knownCount = fetch.badPages.count
        let deadline = MonotonicClock.nanoseconds + Self.searchNanoseconds
        try fetch.search { !isTransferClosed && MonotonicClock.nanoseconds < deadline }
        guard fetch.badPages.count > knownCount else { return }
        logger.warning(
            "found more corrupt database pages; repairing them too",
            metadata: ["pages": "\(fetch.badPages.count)"])
    }

    private var isTransferClosed: Bool {
        monitor.withLock { isClosed }
    }

    private func connect(_ urls: [PeerURL], _ network: PeerNetwork) -> PeerConnection? {
        for url in urls where !isTransferClosed {
            let promise = network.group.next().makePromise(of: PeerConnection.self)
            PeerDialer.connect(
                to: url, member: member.rawValue, channel: .snapshot, settings: network.settings
            ) { promise.completeWith($0.mapError { $0 as any Error }) }
            let found: PeerConnection
            do {
                found = try promise.futureResult.wait()
            } catch {
                logger.info(
                    "failed to request a snapshot", metadata: ["reason": "\(error)"])
                continue
            }
            monitor.withLock { connection = found }
            return isTransferClosed ? nil : found
        }
        return nil
    }

    /// Blocks for the next frame; returns nil once the connection is closed and the queue is empty.
    private func next() -> (kind: PeerFrame, bytes: [UInt8])? {
        monitor.lock()
        defer { monitor.unlock() }
        while waiting.isEmpty, !isClosed { changed.wait(monitor) }
        guard !waiting.isEmpty else { return nil }
        let frame = waiting.removeFirst()
        waitingBytes -= frame.bytes.count
        if isPaused, waitingBytes < Self.waitingBytesMax / 2, let connection {
            isPaused = false
            connection.resumeReading()
        }
        return frame
    }

    // MARK: connection events, called on the event loop

    func received(_ connection: PeerConnection, _ kind: PeerFrame?, _ bytes: [UInt8]) {
        monitor.lock()
        defer { monitor.unlock() }
        // Queue an unknown kind as one that a receiver never expects, which aborts the transfer.
        waiting.append((kind ?? .snapshotBaseline, bytes))
        waitingBytes += bytes.count
        if !isPaused, waitingBytes > Self.waitingBytesMax {
            isPaused = true
            connection.pauseReading()
        }
        changed.signal()
    }

    func closed(_ connection: PeerConnection) {
        monitor.lock()
        defer { monitor.unlock() }
        guard self.connection == nil || self.connection === connection else { return }
        isClosed = true
        changed.signal()
    }

    /// Cancels the transfer, and any wait to discard its staged pages.
    func stop() {
        worker.cancel()
        monitor.lock()
        isClosed = true
        changed.signal()
        monitor.unlock()
    }

    private func close() {
        monitor.lock()
        isClosed = true
        let open = connection.take()
        waiting = []
        monitor.unlock()
        open?.close()
    }

    func join() { worker.join() }
}
