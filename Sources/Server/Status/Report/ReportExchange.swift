// ReportExchange.swift: members request each other's reports over their existing log connections.
// Belongs here: one round of requests, and the state of the links. Never here: when a round begins
// (ClusterReporter.swift). Unless a client requests the status, only a few fields are sent, in reports without a round.

internal import Backup
internal import Calls
internal import Diagnostics
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import NIOCore
internal import Raft
internal import Storage
internal import Transport

/// The part of the peer network that deals with reports; confined to its loop.
struct ReportExchange {
    /// A request to all connected peers.
    fileprivate struct Round {
        let number: UInt64
        let promise: EventLoopPromise<[MemberReport]>
        var awaited: [MemberID]
        var reports: [MemberReport]
    }

    /// A peer counts as unresponsive after this time, which lets even a busy one finish its current batch.
    static let timeout = TimeAmount.milliseconds(500)

    /// Nil once the network has stopped, and in tests of the network alone.
    var observer: MemberObserver?
    var leaderChanges: LeaderChangeLog
    fileprivate var histories: [MemberID: LinkHistory] = [:]
    fileprivate var round: Round?
    fileprivate var roundCount: UInt64 = 0

    init(of member: MemberID, observer: MemberObserver?) {
        self.observer = observer
        leaderChanges = LeaderChangeLog(
            of: member, changes: observer?.leaderChangeFile.load() ?? [])
    }

    /// Records the IP address from which a member has connected.
    mutating func note(_ connection: PeerConnection) {
        let host = connection.address.dropLast(
            connection.address.reversed().prefix { $0 != ":" }.count + 1)
        histories[connection.peer, default: LinkHistory()].connected(
            from: host.filter { !"[]".contains($0) })
    }

    /// Records that a connection on the log channel has closed.
    mutating func closed(_ connection: PeerConnection) {
        let now = MonotonicClock.now.milliseconds
        leaderChanges.disconnected(connection.peer, now: now)
        guard connection.isDialed else { return }
        histories[connection.peer, default: LinkHistory()].disconnected(now: now)
    }

    /// Records that a process with a member's ID was refused; `isConnected` says whether that member is connected.
    mutating func refused(_ hello: PeerHello, isConnected: Bool) {
        let now = MonotonicClock.now.milliseconds
        if isConnected {
            histories[hello.sender]?.refusedClone(at: hello.url, now: now)
        } else if hello.history.isURLUnconfirmed {
            histories[hello.sender, default: LinkHistory()].refusedUnlisted(at: hello.url, now: now)
        }
    }

    fileprivate mutating func finishRound() {
        guard var finished = round.take() else { return }
        for (index, link) in (finished.reports.first?.links ?? []).enumerated() {
            let isAwaited = finished.awaited.contains(MemberID(link.member))
            finished.reports[0].links[index].isUnresponsive = isAwaited
        }
        let responses = finished.reports.dropFirst()
        if !responses.isEmpty { finished.reports[0].compare(withLater: responses) }
        // A check may have finished while this round waited for an unresponsive peer.
        if let begun = finished.reports.first?.restart?.begun,
            var check = observer?.restartChecker.latest
        {
            check.begun = begun
            finished.reports[0].restart = check
        }
        finished.promise.succeed(finished.reports)
    }
}

extension PeerNetwork {
    /// Records a replica event in the leader change log; called on the event loop.
    func handle(_ event: ReplicaEvent) {
        let lastTerm = reports.leaderChanges.changes.last?.term
        reports.leaderChanges.record(event, now: MonotonicClock.now.milliseconds)
        if reports.leaderChanges.changes.last?.term != lastTerm {
            reports.observer?.leaderChangeFile.save(reports.leaderChanges.changes)
            if let change = reports.leaderChanges.changes.last, change.leader == identity.memberID {
                reports.observer?.events.note(change)
            }
        }
        reports.observer?.events.note(event)
        if case .batchExceedsBudget(let index, let decision) = event {
            reports.observer?.note(decision, onBatchAt: index)
        }
    }

    /// Passes the current members and link states to the observer.
    func publishView() {
        let rows = directory.members.isEmpty ? directory.peersToDial : directory.members
        var view = MemberObserver.PeerView(leaderChanges: reports.leaderChanges.changes)
        view.members = rows.map { row in
            var member = WireMember(row)
            // Unlike clients, the diagnosis has to know that a joining member does not vote yet.
            member.isLearner = row.isLearner
            return member
        }
        reports.histories = reports.histories.filter { id, _ in links.contains { $0.member == id } }
        view.links = links.filter { !$0.isLeaving }.map { link in
            var report = LinkReport(member: link.member.rawValue, isConnected: link.log.isConnected)
            report.failure = link.log.failure.map {
                ConnectionFailure($0.fault, description: $0.description)
            }
            report.lacksForwarding = !link.forward.isConnected
            report.sendsReports = link.log.connection?.version ?? 0 >= PeerFrame.logTakesReports
            report.roundTripMicroseconds = Int64(clamping: link.probe.recentRoundTrip / 1000)
            report.clockLeadMilliseconds = link.probe.clockLead / 1_000_000
            let history = reports.histories[link.member]
            history?.add(to: &report, now: MonotonicClock.now.milliseconds)
            let address =
                history?.address ?? link.urls.first.flatMap(EndpointURL.init(valid:))?.host
            return (report, address ?? "")
        }
        reports.observer?.note(view)
    }

    /// Fulfills a promise with this member's report, and those of the peers that respond in time; from any thread.
    func collectReports(for promise: EventLoopPromise<[MemberReport]>) {
        loop.execute { [self] in
            reports.finishRound()
            publishView()
            reports.roundCount += 1
            let number = reports.roundCount
            let request = MemberReport.with { $0.round = number }.encoded()
            let requested = links.filter { link in
                link.log.connection?.version ?? 0 >= PeerFrame.logTakesReports
                    && link.log.send([(PeerFrame.reportRequest.rawValue, request)])
            }
            reports.round = ReportExchange.Round(
                number: number, promise: promise, awaited: requested.map(\.member),
                reports: reports.observer.map { [$0.report()] } ?? [])
            guard !requested.isEmpty else { return reports.finishRound() }
            loop.scheduleTask(in: ReportExchange.timeout) { [self] in
                if reports.round?.number == number { reports.finishRound() }
            }
        }
    }

    /// Periodically sends the archive's progress to all peers; older releases ignore a report without a round.
    func reportArchive() -> RepeatedTask {
        let interval = TimeAmount.milliseconds(Int64(ArchiveMonitor.reportMilliseconds))
        return loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [weak self] _ in
            guard let self, let report = reports.observer?.archiveReport?.encoded() else { return }
            for link in links where link.log.connection?.version ?? 0 >= PeerFrame.logTakesReports {
                _ = link.log.send([(PeerFrame.report.rawValue, report)])
            }
        }
    }

    /// Tells the peer of a new outgoing log connection what runs this member.
    func introduce(on connection: PeerConnection) {
        guard let observer = reports.observer, connection.version >= PeerFrame.logTakesReports
        else { return }
        var report = MemberReport(id: identity.memberID)
        report.supervisor = observer.supervisor
        _ = connection.send(kind: PeerFrame.report.rawValue, report.encoded())
    }

    private func handle(unsolicited report: MemberReport, from member: MemberID) {
        if let progress = report.archive { reports.observer?.note(progress, of: member) }
        if let supervisor = report.supervisor {
            reports.histories[member, default: LinkHistory()].supervisor = supervisor
        }
        if report.has(.steppedDown) { receiveStepDown(of: member, in: Term(report.term)) }
    }

    /// Responds to a peer's report request, or records a report that the peer sent.
    func handleReport(_ kind: PeerFrame, _ bytes: [UInt8], _ connection: PeerConnection)
        throws(WireError)
    {
        let received = try MemberReport(decoding: bytes)
        guard kind == .report else {
            publishView()
            guard var own = reports.observer?.report() else { return }
            own.round = received.round
            _ = connection.send(kind: PeerFrame.report.rawValue, own.encoded())
            return
        }
        guard received.round != 0 else {
            return handle(unsolicited: received, from: connection.peer)
        }
        guard reports.round?.number == received.round, received.id == connection.member,
            let index = reports.round?.awaited.firstIndex(of: connection.peer)
        else { return }
        reports.round?.awaited.remove(at: index)
        reports.round?.reports.append(received)
        if reports.round?.awaited.isEmpty == true { reports.finishRound() }
    }
}
