// MigrationSession.swift: exchanges votes with the other migrating members until the cluster is bootstrapped.
// Belongs here: threads, and persisting before responding. Never here: the content of requests and responses
// (MigrationVote.swift), files.

internal import Calls
internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Storage
internal import Transport

/// Holds this member's migration vote while peers can reach it.
final class MigrationSession: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards the variables; the rest never changes.
    private let monitor = Monitor()
    private var vote: MigrationVote
    /// Why nothing can be promised any more.
    private var failure: StorageError?
    /// Members that know that the cluster is founded.
    private var notified: Set<UInt64> = []
    /// Members in whose place the old server still runs.
    private var unreplaced: Set<UInt64> = []
    /// Those that this member's log and pages name, and those that showed that they were added later.
    private var members: [MemberRow]
    private let identity: Identity
    /// Where this member is reached.
    private let peerURLs: [String]
    private let files: MigrationFiles
    private let client: BootstrapClient
    private let origin: MigrationOrigin
    private let logger: Logger
    private let stopping = StopSignal()

    /// Between two looks at what is to be done: most of a takeover is waiting for answers.
    private static let pauseNanoseconds: UInt64 = 10_000_000
    /// How long the others are told that the cluster is founded before this member begins; who does not hear it asks.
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
        peerURLs = members.first { [identity] in $0.id == identity.memberID }?.peerURLs ?? []
        self.files = files
        // It asks all the time: what this member waits for is told now and then.
        var quietClient = client
        quietClient.failureLevel = .debug
        quietClient.stopping = stopping
        self.client = quietClient
        self.logger = logger
    }

    private var others: [MemberRow] {
        monitor.lock()
        defer { monitor.unlock() }
        return members.filter { $0.id != identity.memberID }
    }

    /// Takes part until a cluster is founded; returns what this member promised.
    ///
    /// - Parameter make: makes the pages of a new store out of this member's data.
    func run(
        makeImage: () throws(CommandError) -> MigrationImage
    ) throws(CommandError) -> MigrationState {
        var pollers: [UInt64: SystemThread] = [:]
        defer {
            stopping.trigger()
            for poller in pollers.values { poller.join() }
        }
        var nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
        while true {
            for row in others where pollers[row.id] == nil {
                pollers[row.id] = SystemThread { [self] in poll(row) }
            }
            let (duty, isOver) = try currentDuty()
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
        monitor.lock()
        defer { monitor.unlock() }
        return vote.state
    }

    private func currentDuty() throws(CommandError) -> (MigrationVote.Action?, isOver: Bool) {
        monitor.lock()
        defer { monitor.unlock() }
        if let failure { throw .store(failure, directory: files.path) }
        return (vote.pendingAction, vote.isComplete)
    }

    /// Changes the vote, and writes down what it promises by that; nil if that fails, and then nothing may be said.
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

    // MARK: asking

    /// Asks one member again and again: seldom, once it has said nothing useful for a while.
    private func poll(_ row: MemberRow) {
        var lastHeard = MonotonicClock.nanoseconds
        while stopping.pause(
            until: MonotonicClock.nanoseconds
                + InitialMemberCheck.pauseNanoseconds(after: MonotonicClock.nanoseconds - lastHeard))
        {
            guard var request = updateVote({ $0.nextRequest(at: MonotonicClock.now) }) ?? nil else {
                continue
            }
            request.peerURLs = peerURLs
            guard let bytes = sendRequest(row, .migrationRequest, request.encoded()),
                var response = MigrationResponse(valid: bytes),
                response.from == row.id || response.rejection == .otherCluster
            else {
                // To look takes seconds at a host that is off, and most members are there soon.
                let isLate = MonotonicClock.nanoseconds - lastHeard > Self.reportIntervalNanoseconds
                note(row.id, isUnreplaced: isLate && origin.isServed(at: row))
                continue
            }
            note(row.id, isUnreplaced: false)
            // In another cluster whoever is at that place has another id.
            response.from = row.id
            if origin.reason(response) == nil { lastHeard = MonotonicClock.nanoseconds }
            _ = updateVote { $0.receive(response, to: request, at: MonotonicClock.now) }
            if request.kind == .complete { markNotified(row.id) }
        }
    }

    private func note(_ member: UInt64, isUnreplaced: Bool) {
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

    private func fetch(
        _ image: MigrationImage, from member: UInt64
    ) throws(CommandError) -> Bool {
        guard let row = others.first(where: { $0.id == member }) else { return false }
        logger.info(
            "fetching the migrated database from another member",
            metadata: ["from": "\(member.idText)", "bytes": "\(image.byteCount)"])
        return try files.fetch(image) { offset in
            let request = MigrationChunkRequest.with {
                ($0.from, $0.digest, $0.offset) = (identity.memberID, image.digest, offset)
            }
            return sendRequest(row, .migrationChunk, request.encoded())
        }
    }

    private func markNotified(_ member: UInt64) {
        monitor.lock()
        notified.insert(member)
        monitor.unlock()
    }

    /// Gives the others the chance to hear that the cluster is founded: else they ask in vain for a moment.
    private func awaitNotifications() {
        let deadline = MonotonicClock.nanoseconds + Self.notifyTimeoutNanoseconds
        while MonotonicClock.nanoseconds < deadline {
            let others = others
            monitor.lock()
            let isDone = others.allSatisfy { notified.contains($0.id) }
            monitor.unlock()
            guard !isDone else { return }
            _ = stopping.pause(until: MonotonicClock.nanoseconds + Self.pauseNanoseconds)
        }
    }

    // MARK: answering

    /// Answers another member; nil for who is none of this cluster's, or while nothing can be promised.
    func respond(_ kind: PeerFrame, _ bytes: [UInt8], over connection: PeerConnection) -> [UInt8]? {
        switch kind {
        case .migrationRequest:
            // One of another cluster is told so, for its log; nothing is promised to it.
            guard let request = MigrationRequest(valid: bytes),
                request.clusterID != identity.clusterID || isMember(request.from, connection)
                    || admitNewMember(request, connection)
            else { return nil }
            return updateVote { $0.respond(to: request, at: MonotonicClock.now) }?.encoded()
        case .migrationChunk:
            guard let request = MigrationChunkRequest(valid: bytes),
                MigrationImage.isDigest(request.digest), isMember(request.from, connection)
            else { return nil }
            return files.chunk(
                of: .with { $0.digest = request.digest }, at: request.offset)
        case .bootstrapRequest, .participantRequest:
            // Nodes of k8s-dqlite never bootstrap a cluster together.
            guard case .etcd = origin else { return nil }
            monitor.lock()
            let waiting = MigratingMember(identity: identity, members: members)
            monitor.unlock()
            return kind == .participantRequest ? waiting.participantResponse.encoded() : waiting.response.encoded()
        default: return nil
        }
    }

    /// Whether a member asks, as far as certificates tell members apart.
    private func isMember(_ id: UInt64, _ connection: PeerConnection) -> Bool {
        guard let row = others.first(where: { $0.id == id }) else { return false }
        return connection.certificate?.isForMember(at: row.peerURLs) ?? true
    }

    /// Whether a member asks that this one's log does not name, as it was added later (`MigrationVote.isContinued`);
    /// from then on it is one of the others, whom its certificate has to fit as theirs do.
    private func admitNewMember(_ request: MigrationRequest, _ connection: PeerConnection) -> Bool {
        guard !request.peerURLs.isEmpty,
            connection.certificate?.isForMember(at: request.peerURLs) ?? true
        else { return false }
        monitor.lock()
        defer { monitor.unlock() }
        guard !members.contains(where: { $0.id == request.from }),
            vote.isContinued(by: request)
        else { return false }
        members.append(
            MemberRow(
                id: request.from, name: connection.hello?.name ?? "",
                peerURLs: request.peerURLs, clientURLs: [], role: .voter))
        return true
    }

    // MARK: the log

    /// Says what is missing.
    private func report() {
        monitor.lock()
        let (found, needed) = (vote.voteCount, vote.majority)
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

    private func name(of member: UInt64) -> String {
        others.first { $0.id == member }?.name ?? ""
    }
}
