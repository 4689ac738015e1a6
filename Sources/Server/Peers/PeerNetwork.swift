// PeerNetwork.swift: this member's peer connections, and the dispatch of incoming frames.
// Belongs here: one link per member and channel, frames to and from the replica's inbox. Never here: the meaning of
// messages (Replica), the wire protocol (Transport/Peer).
// Source: Replication.md, "Peer protocol": log traffic, forwarded requests and snapshots never delay each other.

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Raft
internal import Storage
internal import Transport

/// The peer side of a running member; all its connections and the replica run on one event loop.
final class PeerNetwork: @unchecked Sendable {
    // @unchecked Sendable: `loop` owns `directory` and every var except `listeners`, which only the thread that starts
    // and stops the network uses; the rest never changes.
    let identity: PeerIdentity
    let group: MultiThreadedEventLoopGroup
    let loop: any EventLoop
    let tls: PeerTLS?
    let inbox: ReplicaInbox
    let directory: PeerDirectory
    private let limits: PeerLimits
    /// Extra bytes that responses may occupy in the send queue to a follower, beyond the queue's normal limit.
    let queuedResponseBytes: Int
    private let callers: PeerClientRelay?
    /// Authenticates nodes that join automatically.
    let gate: JoinGate
    /// Rate-limited, because refused nodes retry continuously.
    let refusedJoinWarning: RateLimitedWarning
    let olderReleaseWarning: RateLimitedWarning
    let logger: Logger
    private(set) var links: [MemberLinks] = []
    /// Incoming connections on the log and forward channels.
    private(set) var accepted: [PeerConnection] = []
    /// Requests of non-members that are waiting for the replica; the next request prunes abandoned ones.
    var joiners: [Joiner] = []
    var joinerCount: UInt64 = 0
    /// Nil unless this member manages a CA, or keeps secrets; both are set before the peer ports open.
    var joinService: JoinService?
    var secrets: SecretStore?
    private var isStopping = false
    private var isRemoved = false
    private var listeners: [PeerListener] = []
    private let snapshots: SnapshotExchange
    let evidence: PeerEvidence?
    let metrics: PeerMetrics
    var reports: ReportExchange
    private let clocks: PeerClocks
    private var timers: [RepeatedTask] = []
    private let removed: @Sendable () -> Void

    /// - Parameters:
    ///   - group: must have exactly one event loop.
    ///   - evidence: acts on peers that show newer data.
    ///   - removed: called when a peer reports that this member was removed.
    init(
        identity: PeerIdentity, group: MultiThreadedEventLoopGroup, tls: PeerTLS?,
        inbox: ReplicaInbox, directory: PeerDirectory, snapshots: SnapshotExchange,
        gate: JoinGate = JoinGate(.closed, challengeKey: []),
        metrics: PeerMetrics, budget: MemoryBudget = MemoryBudget(),
        limits: PeerLimits = PeerLimits(),
        callers: PeerClientRelay? = nil, evidence: PeerEvidence? = nil,
        observer: MemberObserver? = nil,
        clocks: PeerClocks = PeerClocks(),
        logger: Logger,
        removed: @escaping @Sendable () -> Void
    ) {
        self.identity = identity
        self.group = group
        let loops = Array(group.makeIterator())
        precondition(loops.count == 1, "the peer network needs 1 event loop, not \(loops.count)")
        loop = loops[0]
        self.tls = tls
        self.inbox = inbox
        self.directory = directory
        self.snapshots = snapshots
        self.evidence = evidence
        self.gate = gate
        refusedJoinWarning = RateLimitedWarning(logger)
        olderReleaseWarning = RateLimitedWarning(logger)
        self.metrics = metrics
        self.clocks = clocks
        reports = ReportExchange(of: MemberID(identity.memberID), observer: observer)
        var limits = limits
        // Lowering the limits is safe, because an empty queue accepts a frame of any size.
        limits.queueBytesMax.forward = min(
            limits.queueBytesMax.forward, budget.queuedResponseBytes / 2)
        limits.queueBytesMax.log = min(limits.queueBytesMax.log, 4 * budget.queuedResponseBytes)
        // A deleted pod's address drops packets, so look the name up again after one retransmission.
        if ServiceEndpoints.current != nil { limits.connectNanoseconds = 1_500_000_000 }
        self.limits = limits
        queuedResponseBytes = budget.queuedResponseBytes
        self.callers = callers
        self.logger = logger
        self.removed = removed
    }

    // MARK: lifecycle

    /// The settings shared by all connections; each connection retains this object until it closes.
    var settings: PeerSettings {
        var settings = PeerSettings(
            identity: identity, tls: tls, group: group, handler: self, limits: limits
        ) { [weak self] event in self?.report(event) }
        settings.clientRelay = callers
        if let joinService {
            settings.join = { [weak self] request, address, respond in
                if let self { joinService.handle(request, from: address, on: self, respond) }
            }
        }
        settings.resolver = ServiceEndpoints.peerResolver
        return settings
    }

    func listen(on url: EndpointURL, reusesPort: Bool) throws(TransportError) {
        let listener = try PeerListener.bind(
            host: url.host, port: url.port, isTLS: url.scheme.isSecure, reusesPort: reusesPort,
            isUnix: url.scheme.isUnix, settings: settings)
        listeners.append(listener)
        logger.info("listening for peer traffic", metadata: ["url": "\(url)"])
    }

    /// Closes all listeners and links, and stops snapshot transfers; must not be called on the event loop.
    func stop() {
        onLoop { [self] in
            isStopping = true
            for timer in timers { timer.cancel() }
            for link in links { link.stop() }
            links = []
            reports.observer = nil
        }
        for listener in listeners { listener.close() }
        listeners = []
        snapshots.stop()
    }

    private func onLoop(_ body: @escaping @Sendable () -> Void) {
        if loop.inEventLoop { body() } else { loop.execute(body) }
    }

    /// Connects to all known peers; callable from any thread.
    func connect() {
        onLoop { [self] in update(directory.peersToDial) }
    }

    /// Connects to the current members, and schedules the disconnection of removed ones.
    func update(_ rows: [MemberRow]) {
        loop.preconditionInEventLoop()
        guard !isStopping else { return }
        let members = rows.map(\.member)
        metrics.update(members.filter { $0 != ownIdentity.member })
        for row in rows where row.member != ownIdentity.member { connect(to: row) }
        if timers.isEmpty, !links.isEmpty { timers = [probe(), reportArchive()] }
        for index in links.indices {
            links[index].isLeaving = !members.contains(links[index].member)
        }
        let connected = links.map(\.member) + accepted.map(\.peer)
        let gone = connected.filter { !members.contains($0) }
        guard !gone.isEmpty else { return }
        // Delayed, because the message that notifies a member of its removal may be unsent or still in flight.
        loop.scheduleTask(in: .seconds(2)) { self.disconnect(gone) }
    }

    /// Closes the connections to removed members, unless they have been added again.
    private func disconnect(_ members: [MemberID]) {
        let present = links.filter { !$0.isLeaving }.map(\.member)
        let gone = members.filter { !present.contains($0) }
        for link in links where gone.contains(link.member) { link.stop() }
        links.removeAll { gone.contains($0.member) }
        for connection in accepted where gone.contains(connection.peer) { connection.close() }
    }

    private func connect(to row: MemberRow) {
        let counts = metrics.counts(of: row.member)
        if let index = links.firstIndex(where: { $0.member == row.member }) {
            if links[index].isLeaving {
                // The member was added again, and its old counters were dropped at its removal.
                links[index].counts = counts
                links[index].probe = PeerProbe(of: row.member, counts: counts, logger: logger)
            }
            guard links[index].urls != row.peerURLs else { return }
            links[index].urls = row.peerURLs
            links[index].log.update(urls: addresses(row))
            links[index].forward.update(urls: addresses(row))
            return
        }
        let added = MemberLinks(
            member: row.member, urls: row.peerURLs, log: link(to: row, .log),
            forward: link(to: row, .forward), counts: counts,
            probe: PeerProbe(of: row.member, counts: counts, logger: logger))
        links.append(added)
        added.log.start()
        added.forward.start()
    }

    private func link(to row: MemberRow, _ channel: PeerChannel) -> PeerLink {
        PeerLink(
            to: row.id, urls: addresses(row), channel: channel,
            seed: identity.memberID ^ row.id &+ UInt64(channel.rawValue), settings: settings)
    }

    private func addresses(_ row: MemberRow) -> [PeerURL] {
        var found: [PeerURL] = []
        for text in row.peerURLs {
            do throws(ValueError) {
                found.append(PeerURL(try EndpointURL(text)))
            } catch {
                logger.warning(
                    "a member has an invalid peer URL",
                    metadata: ["member": "\(row.id.idText)", "url": "\(text)", "error": "\(error)"])
            }
        }
        return found
    }

    /// Closes the incoming log connection of each peer that advertises an unknown URL and cannot be dialed.
    ///
    /// Such a peer may be needed to elect a leader. It reconnects with a new hello, which has its current log position.
    func lostLeader() {
        loop.preconditionInEventLoop()
        let reached = links.filter { $0.log.isConnected }.map(\.member)
        for connection in accepted
        where connection.channel == .log && !reached.contains(connection.peer) {
            guard let hello = connection.hello, directory.hasUnknownURL(hello) else { continue }
            connection.close()
        }
    }

    // MARK: sending

    /// Sends one turn's output for a peer, and empties `traffic`.
    func send(_ traffic: inout PeerTraffic) {
        loop.preconditionInEventLoop()
        guard !traffic.isEmpty else { return }
        defer { traffic.removeAll() }
        let frames = frames(of: traffic.messages)
        let index = links.firstIndex { $0.member == traffic.member }
        let repeated = index.flatMap {
            links[$0].heartbeatRoute.usesSecondConnection(traffic.messages, frames)
        }
        let found = index.map { links[$0] }
        guard canRead(traffic, on: found?.log.connection) else { return reset(traffic.member) }
        if !frames.isEmpty { recordSend(found?.log.send(frames) ?? false, frames, found?.counts) }
        if let repeated, let other = found?.forward.connection {
            _ = other.send([frames[repeated]])
        }
        if !traffic.requests.isEmpty {
            let isLeaving = found?.isLeaving ?? false
            forward(traffic.requests, on: isLeaving ? nil : found?.forward, found?.counts)
        }
        // Respond on the peer's newest forward connection; any older ones are about to close.
        if !traffic.responses.isEmpty,
            let responseConnection = accepted.last(where: {
                $0.peer == traffic.member && $0.channel == .forward
            })
        {
            sendResponses(traffic.responses, on: responseConnection, found?.counts)
        }
        if let beacon = traffic.beacon, let found { send(beacon, on: found) }
        if traffic.isUnresponsive { announceStepDown(to: traffic.member) }
    }

    /// Resets the log and forward connections to and from a member; snapshot transfers continue.
    private func reset(_ member: MemberID) {
        for link in links where link.member == member {
            link.log.connection?.reset()
            link.forward.connection?.reset()
        }
        for connection in accepted where connection.peer == member { connection.reset() }
    }

    /// Like `send`, but flushes immediately instead of at the end of the turn.
    func sendAtOnce(_ traffic: inout PeerTraffic) {
        send(&traffic)
        let found = links.first { $0.member == traffic.member }
        found?.log.connection?.flush()
        found?.forward.connection?.flush()
        // Flush incoming connections too, to send their pings; without pings the peer would presume a failure.
        for connection in accepted where connection.peer == traffic.member { connection.flush() }
    }

    /// Starts fetching a snapshot from a member; returns false if a fetch is running or was attempted recently.
    ///
    /// - Parameter corruption: the parts of the local database that must not be trusted.
    @discardableResult
    func fetchSnapshot(
        from member: MemberID, corruption: Corruption?, reaching index: LogIndex = .zero
    )
        -> Bool
    {
        // A member that is not in the directory counts as tried, so that the next attempt goes to another member.
        guard let row = directory.peersToDial.first(where: { $0.member == member }) else {
            return true
        }
        return snapshots.fetch(
            from: member, urls: addresses(row), corruption: corruption, reaching: index,
            over: self)
    }

    private func report(_ event: PeerEvent) {
        logger.log(level: event.level, "\(event)", metadata: event.metadata)
        if case .lost(let member, .log, _, _) = event {
            metrics.counts(of: MemberID(member)).disconnects.increment()
        }
        guard case .dialFailed(_, _, .refusedByPeer(_, .removedMember, _), _) = event else {
            return
        }
        onLoop { [self] in
            guard !isRemoved else { return }
            isRemoved = true
            removed()
        }
    }

    /// Periodically measures the round-trip time and clock offset of each peer.
    private func probe() -> RepeatedTask {
        let interval = TimeAmount.milliseconds(PeerProbe.intervalMilliseconds)
        let endpointsWarning = RateLimitedWarning(logger)
        return loop.scheduleRepeatedTask(
            initialDelay: .milliseconds(PeerProbe.intervalMilliseconds / 10), delay: interval
        ) { [weak self] _ in
            self?.publishView()
            self?.examineAgain()
            if let reason = ServiceEndpoints.current?.takeFailure() {
                endpointsWarning.log(
                    "cannot read the Service's endpoints; peers are resolved through DNS, which may be out of date",
                    ["reason": "\(reason)"], at: MonotonicClock.now)
            }
            self?.clocks.keep(only: self?.links.filter(\.log.isConnected).map(\.member) ?? [])
            for link in self?.links ?? [] {
                link.counts.isActive.set(link.log.isConnected ? 1 : 0)
                _ = link.log.send([(PeerFrame.echo.rawValue, PeerProbe.request())])
            }
        }
    }
}

extension PeerNetwork: PeerHandler {
    var peerHistory: PeerHistory { PeerHistory(inbox.status) }

    func peerIntroduced(_ hello: PeerHello, showing certificate: PeerCertificate?) {
        examine(hello, showing: certificate)
    }

    func peerRemoval(of hello: PeerHello) -> String? { directory.removalRefusal(of: hello) }

    func peerAdmits(_ hello: PeerHello, showing certificate: PeerCertificate?) -> PeerAdmission {
        let open = accepted.last { $0.member == hello.from && $0.channel == hello.channel }
        let admission = directory.admits(
            hello, presenting: certificate, connectedFrom: open?.hello?.url)
        if case .refuse(.unknownMember, _) = admission,
            links.contains(where: { $0.member == hello.sender })
        {
            reports.refused(hello, isConnected: open != nil)
        }
        return admission
    }

    func peerConnected(_ connection: PeerConnection) {
        switch connection.channel {
        case .forward where connection.isDialed:
            let checksTerm = connection.version >= PeerFrame.forwardChecksTerm
            inbox.add(.forwardReady(connection.peer, checksTerm: checksTerm))
        case .log, .forward:
            if connection.channel == .log { inbox.add(.connected(connection.peer)) }
            guard !connection.isDialed else { return introduce(on: connection) }
            if connection.channel == .log, let history = connection.hello?.history {
                inbox.add(.peerReportedLog(connection.peer, lastIndex: LogIndex(history.lastIndex)))
            }
            // The peer had reason to replace its connection, so those in the other direction may be dead too.
            let isReplacement = accepted.contains {
                $0.peer == connection.peer && $0.channel == .log
            }
            if connection.channel == .log, isReplacement { verifyLinks(to: connection.peer) }
            accepted.append(connection)
            reports.note(connection)
            noteReleases()
            // The peer is up again: skip the backoff, since an election may need the connection sooner.
            links.first { $0.member == connection.peer }?.dialNow()
            // Replies to a provisional peer's messages need an outgoing connection, which may not exist yet.
            if directory.isProvisionalPeer(connection.peer) { connect() }
        case .snapshot, .bootstrap: break
        }
    }

    func peerClosed(_ connection: PeerConnection) {
        if !connection.isDialed {
            accepted.removeAll { $0 === connection }
            noteReleases()
        }
        switch connection.channel {
        case .log:
            reports.closed(connection)
            inbox.add(.disconnected(connection.peer))
        case .forward: if connection.isDialed { inbox.add(.forwardLost(connection.peer)) }
        case .snapshot: snapshots.closed(connection)
        case .bootstrap: break
        }
    }

    private func noteReleases() {
        inbox.status.peers.hasMemberWithoutV2 = accepted.contains {
            $0.version < PeerFrame.forwardTakesV2
        }
    }

    func peerDrained(_ connection: PeerConnection) {
        if connection.channel == .snapshot { snapshots.drained(connection) }
    }

    func peerReceived(_ connection: PeerConnection, kind: UInt8, payload: ByteBuffer) {
        do throws(WireError) {
            try handle(connection, PeerFrame(rawValue: kind), payload)
        } catch {
            metrics.counts(of: connection.peer).receivedFailures.increment()
            logger.warning(
                "closed a peer connection after a malformed message",
                metadata: ["member": "\(connection.member.idText)", "error": "\(error)"])
            connection.close()
        }
    }

    private func handle(
        _ connection: PeerConnection, _ kind: PeerFrame?, _ payload: ByteBuffer
    ) throws(WireError) {
        let bytes = Array(payload.readableBytesView)
        if connection.member != 0 {
            metrics.counts(of: connection.peer).receivedBytes.increment(by: UInt64(bytes.count))
        }
        switch (connection.channel, kind) {
        case (.log, .echo):
            _ = connection.send(
                kind: PeerFrame.echoResponse.rawValue, PeerProbe.response(to: bytes))
        case (.log, .echoResponse):
            guard let index = links.firstIndex(where: { $0.member == connection.peer }) else {
                break
            }
            if bytes.isEmpty { links[index].forward.keepConnection() }
            guard let lead = links[index].probe.handleResponse(bytes) else { break }
            clocks.note(leadMilliseconds: lead / 1_000_000, of: connection.peer)
        case (.log, .reportRequest): try handleReport(.reportRequest, bytes, connection)
        case (.log, .report): try handleReport(.report, bytes, connection)
        case (.log, .raft), (.forward, .raft):
            let fields = try RaftMessageFields(decoding: bytes)
            guard let message = fields.message,
                message.from == connection.peer,
                message.to == ownIdentity.member
            else { throw .unknownKind(UInt64(PeerFrame.raft.rawValue)) }
            directory.noteParticipation(from: message)
            reports.leaderChanges.received(message, now: MonotonicClock.now.milliseconds)
            inbox.add(message, stamp: fields.stamp, byteCount: bytes.count)
        case (.forward, .beacon):
            inbox.add(.beacon(try HealthBeacon(decoding: bytes), from: connection.peer))
        case (.forward, .requests): try handleRequests(bytes, connection)
        case (.forward, .compressedRequests):
            try handleRequests(try ForwardFrames.expand(bytes), connection)
        case (.forward, .responses):
            let parts = parts(on: connection)
            let list = try WireList<ForwardedResponseFields>(decoding: parts.join(bytes))
            inbox.add(.responses(list.elements.compactMap(\.response)))
        case (.forward, .responsesPart): try parts(on: connection).add(bytes)
        case (.snapshot, _): snapshots.received(connection, kind, bytes)
        case (.bootstrap, .bootstrapRequest):
            let request = try BootstrapRequest(decoding: bytes)
            sendResponse(connection, directory.respond(to: request, by: ownIdentity)?.encoded())
        case (.bootstrap, .replaceRequest): try replace(connection, bytes)
        case (.bootstrap, .migrationRequest): try respondToMigration(bytes, connection)
        case (.bootstrap, .some(let kind)): try handleBootstrapRequest(kind, bytes, connection)
        default: throw .unknownKind(UInt64(kind?.rawValue ?? 0))
        }
    }

    private func parts(on connection: PeerConnection) -> ResponseAssembler {
        if let found = connection.state as? ResponseAssembler { return found }
        let created = ResponseAssembler()
        connection.state = created
        return created
    }

    private func handleRequests(
        _ bytes: [UInt8], _ connection: PeerConnection
    ) throws(WireError) {
        let refusals = try ReplicaRequest.take(
            forwarded: bytes, from: connection.peer, inbox.add)
        guard !refusals.isEmpty else { return }
        sendResponses(refusals, on: connection, metrics.counts(of: connection.peer))
    }
}

extension PeerConnection {
    /// The newest format that both ends can read.
    var format: StoreFormat { PeerFrame.newestFormat(ofVersion: version) }
}
