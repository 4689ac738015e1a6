// SnapshotExchange.swift: snapshots that this member sends to others, and the one it fetches.
// Belongs here: which transfer runs. Elsewhere: SnapshotSender.swift, SnapshotReceiver.swift (one transfer each).
// Never here: pages and files (Storage/Snapshot), who needs a snapshot (Raft).
// Source: Replication.md, "Snapshots". The receiver pulls, so an interrupted transfer can resume from any member whose
// state is new enough.

internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import Raft
internal import Storage
internal import Synchronization
internal import Transport

final class SnapshotExchange: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    private let pages: PageStore
    private let log: LogStore
    private let disk: any Disk
    private let directory: String
    private let bytesPerSecond: Int
    private let logger: Logger
    private let metrics: PeerMetrics
    private let repeats: RepeatedSnapshotDetector
    private let notify: @Sendable (ReplicaNotification) -> Void
    private let completed: @Sendable () -> Void
    private let monitor = Monitor()
    private var senders: [SnapshotSender] = []
    /// The active receiver, or else the previous one, which cleans up after its interrupted transfer.
    private var receiver: SnapshotReceiver?
    private var plan = FetchPlan()
    private var isStopping = false

    /// The maximum number of concurrent outgoing snapshots; further members are refused and retry.
    private static let sendersMax = 2

    /// - Parameters:
    ///   - bytesPerSecond: the rate limit for each outgoing snapshot; 0 for no limit.
    ///   - notify: reports changes in the state of the database file to the replica.
    ///   - completed: called once when a fetched snapshot is ready to be installed at the next start.
    init(
        pages: PageStore, log: LogStore, disk: any Disk, directory: String, metrics: PeerMetrics,
        bytesPerSecond: Int, logger: Logger,
        notify: @escaping @Sendable (ReplicaNotification) -> Void,
        completed: @escaping @Sendable () -> Void
    ) {
        self.pages = pages
        self.log = log
        self.disk = disk
        self.directory = directory
        self.bytesPerSecond = bytesPerSecond
        self.logger = logger
        self.metrics = metrics
        repeats = RepeatedSnapshotDetector(logger)
        self.notify = notify
        self.completed = completed
    }

    /// Starts fetching a snapshot; returns false after `stop`, or if a fetch is running or has ended recently.
    func fetch(
        from member: MemberID, urls: [PeerURL], corruption: Corruption?,
        reaching index: LogIndex = .zero,
        over network: PeerNetwork
    ) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        guard !isStopping, plan.begin(now: MonotonicClock.now) else { return false }
        let newReceiver = SnapshotReceiver(
            member: member, pages: pages, log: log, corruption: plan.untrustedPages(corruption),
            disk: disk,
            directory: directory, counts: metrics.counts(of: member).snapshotsReceived,
            logger: logger, notify: notify
        ) { [self, status = network.inbox.status] isComplete, error in
            let isFull = if case .disk(.full)? = error { true } else { false }
            metrics.lackedSnapshotSpaceAt.withLock { $0 = isFull ? status.published.applied : nil }
            ended(isComplete, error)
        }
        newReceiver.start(urls: urls, reaching: index, over: network, after: receiver)
        receiver = newReceiver
        return true
    }

    private func ended(_ isComplete: Bool, _ error: StorageError?) {
        monitor.lock()
        if !isComplete {
            plan.ended(error, now: MonotonicClock.now)
            pages.resumeCheckpoints()
        }
        let isStopping = isStopping
        monitor.unlock()
        if isComplete, !isStopping { completed() }
    }

    /// Stops all transfers; pages already received are kept for the next attempt.
    func stop() {
        monitor.lock()
        isStopping = true
        let ending = senders
        let receiving = receiver
        // The receiver retains the page store and this object, so break the cycle.
        receiver = nil
        senders = []
        monitor.unlock()
        ending.forEach { $0.stop() }
        receiving?.stop()
        ending.forEach { $0.join() }
        receiving?.join()
    }

    // MARK: connection events, called on the event loop

    func received(_ connection: PeerConnection, _ kind: PeerFrame?, _ bytes: [UInt8]) {
        if connection.isDialed { return receiving?.received(connection, kind, bytes) ?? () }
        guard let request = SnapshotFetchRequest(kind: kind, bytes: bytes) else {
            logger.warning("received a malformed snapshot request")
            return connection.close()
        }
        respond(request, on: connection)
    }

    private func respond(_ request: SnapshotFetchRequest, on connection: PeerConnection) {
        monitor.lock()
        defer { monitor.unlock() }
        if let known = senders.first(where: { $0.connection === connection }) {
            return known.enqueue(request) ? () : connection.close()
        }
        guard !isStopping, senders.count < Self.sendersMax else { return connection.close() }
        let sender = SnapshotSender(
            request, on: connection, pages: pages, bytesPerSecond: bytesPerSecond,
            counts: metrics.counts(of: connection.peer), repeats: repeats, logger: logger)
        senders.append(sender)
        sender.start()
    }

    func drained(_ connection: PeerConnection) { sender(of: connection)?.drained() }

    func closed(_ connection: PeerConnection) {
        if connection.isDialed { return receiving?.closed(connection) ?? () }
        sender(of: connection)?.stop()
        monitor.withLock { senders.removeAll { $0.connection === connection } }
    }

    private var receiving: SnapshotReceiver? {
        monitor.withLock { plan.isFetching ? receiver : nil }
    }

    private func sender(of connection: PeerConnection) -> SnapshotSender? {
        monitor.withLock { senders.first { $0.connection === connection } }
    }
}
