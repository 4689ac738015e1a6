// MigrationSession.swift: exchanges votes with the other migrating members until the cluster is bootstrapped.
// Belongs here: threads, and persisting before responding. Never here: message contents (MigrationVote.swift), files.

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Storage
internal import Transport

/// Drives this member's migration vote: polls the peers and responds to their requests.
final class MigrationSession: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards the variables; the rest never changes.
    private let monitor = Monitor()
    private var vote: MigrationVote
    /// The error from persisting the vote; once it is set, this member sends no further votes or requests.
    private var failure: StorageError?
    /// Members that have been notified that the cluster is bootstrapped.
    private var notified: Set<MemberID> = []
    /// Members at whose address the old server still runs.
    private var unreplaced: Set<MemberID> = []
    /// The members listed in this member's log and image, plus any that proved they were added later.
    private var members: [MemberRow]
    private let identity: Identity
    private let peerURLs: [String]
    private let files: MigrationFiles
    private let client: BootstrapClient
    private let origin: MigrationOrigin
    private let logger: Logger
    private let stopping = StopSignal()

    /// The polling interval of the main loop, which mostly waits for responses.
    private static let pauseNanoseconds: UInt64 = 10_000_000
    /// How long to keep notifying peers of the bootstrap before starting; a peer that misses it finds out by polling.
    private static let notifyTimeoutNanoseconds: UInt64 = 500_000_000
    private static let reportIntervalNanoseconds: UInt64 = 5_000_000_000

    init(
        _ vote: MigrationVote, members: [MemberRow], files: MigrationFiles, client: BootstrapClient,
        origin: MigrationOrigin, logger: Logger
    ) {
        self.origin = origin
        self.vote = vote
        identity = vote.identity
        self.members = members
        peerURLs = members.first { [identity] in $0.member == identity.member }?.peerURLs ?? []
        self.files = files
        // Failed polls are frequent and expected; `report` periodically logs what this member is waiting for.
        var quietClient = client
        quietClient.failureLevel = .debug
        quietClient.stopping = stopping
        self.client = quietClient
        self.logger = logger
    }

    private var others: [MemberRow] {
        monitor.withLock { members.filter { $0.member != identity.member } }
    }

    /// Takes part in the vote until the cluster is bootstrapped; returns this member's final vote state.
    ///
    /// - Parameter makeImage: converts this member's data to the pages of a new store.
    func run(
        makeImage: () throws(CommandError) -> MigrationImage
    ) throws(CommandError) -> MigrationState {
        var pollers: [MemberID: Worker] = [:]
        defer {
            stopping.trigger()
            for poller in pollers.values { poller.join() }
        }
        var nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
        while true {
            for row in others where pollers[row.member] == nil {
                pollers[row.member] = Worker("migration")
                pollers[row.member]?.start { [self] in poll(row) }
            }
            let (duty, isOver) = try currentAction()
            if isOver { break }
            switch duty {
            case .build:
                let image = try makeImage()
                _ = updateVote { $0.didBuild(image, at: MonotonicClock.now) }
            case .fetch(let image, from: let member):
                if try fetch(image, from: member) { _ = updateVote { $0.didFetch(image) } }
            case nil: break
            }
            if MonotonicClock.nanoseconds > nextReport {
                report()
                nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
            }
            _ = stopping.pause(until: MonotonicClock.nanoseconds + Self.pauseNanoseconds)
        }
        awaitNotifications()
        return monitor.withLock { vote.state }
    }

    private func currentAction() throws(CommandError) -> (MigrationVote.Action?, isOver: Bool) {
        monitor.lock()
        defer { monitor.unlock() }
        if let failure { throw .store(failure, directory: files.path) }
        return (vote.pendingAction, vote.isComplete)
    }

    /// Mutates the vote and persists its state; returns nil if persisting fails, in which case nothing may be sent.
    private func updateVote<Result>(_ body: (inout MigrationVote) -> Result) -> Result? {
        monitor.lock()
        defer { monitor.unlock() }
        guard failure == nil else { return nil }
        let before = vote.state
        let result = body(&vote)
        guard vote.state != before else { return result }
        do throws(StorageError) {
            try files.save(vote.state)
            return result
        } catch {
            failure = error
            return nil
        }
    }

    // MARK: requests

    /// Polls one member until the session stops, backing off while there is no usable response.
    private func poll(_ row: MemberRow) {
        var lastHeard = MonotonicClock.nanoseconds
        while stopping.pause(
            until: MonotonicClock.nanoseconds
                + InitialMemberCheck.pauseNanoseconds(after: MonotonicClock.nanoseconds - lastHeard)
        ) {
            guard var request = updateVote({ $0.nextRequest(at: MonotonicClock.now) }) ?? nil else {
                continue
            }
            request.peerURLs = peerURLs
            guard let bytes = sendRequest(row, .migrationRequest, request.encoded()),
                var response = MigrationResponse(valid: bytes),
                response.from == row.id || response.rejection == .otherCluster
            else {
                // Probing for the old server takes seconds if the host is down, so give the member time to start first.
                let isLate = MonotonicClock.nanoseconds - lastHeard > Self.reportIntervalNanoseconds
                note(row.member, isUnreplaced: isLate && origin.isServed(at: row))
                continue
            }
            note(row.member, isUnreplaced: false)
            // A responder from another cluster has a different ID; attribute its response to the polled member.
            response.from = row.id
            if origin.reason(response) == nil { lastHeard = MonotonicClock.nanoseconds }
            _ = updateVote { $0.receive(response, to: request, at: MonotonicClock.now) }
            if request.kind == .complete { markNotified(row.member) }
        }
    }

    private func note(_ member: MemberID, isUnreplaced: Bool) {
        monitor.lock()
        defer { monitor.unlock() }
        if isUnreplaced { unreplaced.insert(member) } else { unreplaced.remove(member) }
    }

    private func sendRequest(_ row: MemberRow, _ kind: PeerFrame, _ bytes: [UInt8]) -> [UInt8]? {
        for text in row.peerURLs {
            guard let url = EndpointURL(valid: text) else { continue }
            if let response = client.sendRequest(url, kind, bytes) { return response }
        }
        return nil
    }

    private func fetch(_ image: MigrationImage, from member: MemberID) throws(CommandError) -> Bool
    {
        guard let row = others.first(where: { $0.member == member }) else { return false }
        logger.info(
            "fetching the migrated database from another member",
            metadata: ["from": "\(member.idText)", "bytes": "\(image.byteCount)"])
        return try files.fetch(image) { offset in
            let request = MigrationChunkRequest.with {
                $0.from = identity.member.rawValue
                $0.digest = image.digest
                $0.offset = offset
            }
            return sendRequest(row, .migrationChunk, request.encoded())
        }
    }

    private func markNotified(_ member: MemberID) {
        monitor.withLock { _ = notified.insert(member) }
    }

    /// Waits briefly until all peers are notified of the bootstrap, since their polls fail while this member starts.
    private func awaitNotifications() {
        let deadline = MonotonicClock.nanoseconds + Self.notifyTimeoutNanoseconds
        while MonotonicClock.nanoseconds < deadline {
            let done = monitor.withLock { notified }
            if others.allSatisfy({ done.contains($0.member) }) { return }
            _ = stopping.pause(until: MonotonicClock.nanoseconds + Self.pauseNanoseconds)
        }
    }

    // MARK: responses

    /// Responds to a peer; returns nil for an invalid or unauthorized request, or if the vote cannot be persisted.
    func respond(_ kind: PeerFrame, _ bytes: [UInt8], over connection: PeerConnection) -> [UInt8]? {
        switch kind {
        case .migrationRequest:
            // A member of another cluster gets a rejection that it can log, but never a vote.
            guard let request = MigrationRequest(valid: bytes),
                request.clusterID != identity.clusterID || isMember(request.sender, connection)
                    || admitNewMember(request, connection)
            else { return nil }
            return updateVote { $0.respond(to: request, at: MonotonicClock.now) }?.encoded()
        case .migrationChunk:
            guard let request = MigrationChunkRequest(valid: bytes),
                MigrationImage.isDigest(request.digest),
                isMember(MemberID(request.from), connection)
            else { return nil }
            return files.chunk(
                of: .with { $0.digest = request.digest }, at: request.offset)
        case .bootstrapRequest, .participantRequest:
            // Only a migration from etcd needs these, because new k8s-dqlite nodes never bootstrap a cluster together.
            guard case .etcd = origin else { return nil }
            let waiting = monitor.withLock { MigratingMember(identity: identity, members: members) }
            return kind == .participantRequest
                ? waiting.participantResponse.encoded() : waiting.response.encoded()
        default: return nil
        }
    }

    /// Whether `id` is another known member and the connection's certificate, if any, is valid for its peer URLs.
    private func isMember(_ id: MemberID, _ connection: PeerConnection) -> Bool {
        guard let row = others.first(where: { $0.member == id }) else { return false }
        return connection.certificate?.isForMember(at: row.peerURLs) ?? true
    }

    /// Admits a requester that was added after this member's log ends (`MigrationVote.isContinued`); later requests
    /// from it get the same certificate check as those of any member.
    private func admitNewMember(_ request: MigrationRequest, _ connection: PeerConnection) -> Bool {
        guard !request.peerURLs.isEmpty,
            connection.certificate?.isForMember(at: request.peerURLs) ?? true
        else { return false }
        monitor.lock()
        defer { monitor.unlock() }
        guard !members.contains(where: { $0.member == request.sender }),
            vote.isContinued(by: request)
        else { return false }
        members.append(
            MemberRow(
                id: request.from, name: connection.hello?.name ?? "",
                peerURLs: request.peerURLs, clientURLs: [], role: .voter))
        return true
    }

    // MARK: logging

    /// Logs what the migration is waiting for.
    private func report() {
        monitor.lock()
        let found = vote.voteCount
        let needed = vote.majority
        let objections = vote.rejections.sorted { $0.key < $1.key }
        let unreplaced = unreplaced.sorted()
        monitor.unlock()
        for member in unreplaced {
            logger.warning(
                "a member still runs the old server: stop it there, and start Martlet",
                metadata: ["member": "\(member.idText)", "name": "\(name(of: member))"])
        }
        for (member, response) in objections {
            guard let reason = origin.reason(response) else { continue }
            logger.warning(
                "\(reason)",
                metadata: ["member": "\(member.idText)", "name": "\(name(of: member))"]
            )
        }
        logger.warning(
            """
            waiting for a majority of \(origin.members) to run Martlet: start it on the others too. If they are \
            permanently lost, see "martlet recover"; --force-new-cluster does not skip this wait
            """,
            metadata: ["found": "\(found)", "needed": "\(needed)"])
    }

    private func name(of member: MemberID) -> String {
        others.first { $0.member == member }?.name ?? ""
    }
}
