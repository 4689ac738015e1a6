// SourceRelay.swift: sends one member's relayed requests to the source.
// Belongs here: when a request is sent, held, repeated or failed. Never here: sockets (Server/Standby), authorization
// and responses (Services/Standby).
//
// One thread decides to send a write, and reports that it holds all writes, so no write slips past such a report.
// A held write waits for a committed state: it goes to the source if the promotion can no longer commit, and to the
// replica if it has.

internal import Calls
package import Etcd
package import Member
package import Raft
package import Services
internal import Settings
package import Storage

/// The clocks, the connections and the replica of a relay's member.
package protocol RelayHost: AnyObject {
    var now: Tick { get }
    /// The wall clock, in seconds since 1970.
    var second: Int64 { get }
    /// Starts to connect; the connection reports a failure like any later one.
    func connect(to endpoint: EndpointURL) -> any SourceConnection
    /// Passes a request to the replica, without waiting for the outcome.
    func submit(_ request: ReplicaRequest.Body)
}

/// Runs on every member of a standby; confined to one thread.
package final class SourceRelay {
    package typealias Call = (request: RelayRequest, done: (RequestOutcome) -> Void)

    private struct Pending {
        let call: Call
        let queued: Tick
        var hasRenewedLogin = false
        /// The standby's revision and the link's token when the call was sent.
        var sent = (revision: Int64(0), token: "")
        var link: SourceLink?

        var method: Method { call.request.method }
        var isProbe: Bool { method == .range }
        /// Whether a promotion would lose its effect.
        var isWrite: Bool { !method.isRepeatable && method != .compact }
    }

    /// How long a member must have reached the source to volunteer, and its leader not; a common outage begins and ends
    /// at slightly different times for each.
    private static let successionMilliseconds: (reached: UInt64, unreached: UInt64) = (1500, 700)
    private static let transferPauseMilliseconds: UInt64 = 2000
    /// The lag at which writes wait, because they would probably time out after the source has executed them.
    private static let lagMillisecondsMax: UInt64 = 2000
    private static let lagCountMax = 1000

    private var options: StandbyOptions
    private let member: MemberID
    private let status: SharedStatus
    private let reader: LoopStore
    private unowned let host: any RelayHost
    private var record = StandbyRecord.empty
    /// The state from which `record` was read, or an older one.
    private var read: (term: Term, index: LogIndex)?
    private var queue: [Pending] = []
    /// The calls that the source has got, by number.
    private var open: [UInt64: Pending] = [:]
    private var nextNumber = SourceLink.firstClientNumber
    private var links: SourceLinks
    /// The revisions of the link's heartbeats that the standby lacks, oldest first.
    private var lag: [(revision: Int64, since: Tick)] = []
    private var assessment = RelayAssessment()
    private var nextTransfer = Tick(milliseconds: 0)
    private var ledger: RelayLedger
    /// Counts the requests that were sent, and the writes among them whose outcome is unknown.
    package private(set) var counts: (sent: UInt64, unknown: UInt64) = (0, 0)

    package init(
        _ options: StandbyOptions, member: MemberID, pages: PageStore, status: SharedStatus,
        host: any RelayHost
    ) {
        self.options = options
        self.member = member
        self.status = status
        self.host = host
        reader = LoopStore(pages: pages) { _ in }
        ledger = RelayLedger(now: host.now)
        links = SourceLinks(options.settings, host: host)
    }

    /// Uses another source or login for new calls; the open ones get their responses.
    package func follow(_ options: StandbyOptions) {
        if options.settings != self.options.settings { links.replace(with: options.settings) }
        self.options = options
    }

    /// Whether steps are needed even without new requests or responses.
    package var isActive: Bool { needsLink || !open.isEmpty }

    /// In a rollback, every member connects before the switch.
    private var needsLink: Bool { record.relays || record.rollback.isVerified }

    /// Does all that is possible without waiting for the source.
    package func step(adding calls: [Call]) {
        queue += calls.map { Pending(call: $0, queued: host.now) }
        // The record is read after the calls were taken, so it is at least as new as their read indexes.
        guard reload() else {
            return exchange(&queue, with: []).forEach {
                $0.call.done(refusal("it cannot read its database"))
            }
        }
        receive()
        queue = exchange(&queue, with: []).filter { !dispatch($0) }
        publishCondition()
        guard needsLink else {
            if open.isEmpty {
                links = SourceLinks(options.settings, host: host)
                lag = []
            }
            return ledger.clear()
        }
        report()
        giveWayIfCutOff()
    }

    private func publishCondition() {
        let contact = links.ready.flatMap { link in
            link.heartbeat.map { RelayCondition.Contact(link.endpoint, sent: $0.sent) }
        }
        guard record.relay.isOn else {
            var condition = RelayCondition()
            if needsLink { condition.contact = contact }
            status.relay.condition = condition
            assessment = .init()
            return
        }
        let former = status.relay.condition
        var condition = assessment.condition(
            with: obstacle(to: .put), mayMissEvents: !links.period.isConnected || isLagging,
            now: host.now)
        condition.contact = contact
        if record.relays {
            condition.sourceAlarms = links.current?.status?.alarms ?? former.sourceAlarms
            condition.sourceBytes = links.current?.status?.dbSize ?? former.sourceBytes
        }
        status.relay.condition = condition
    }

    /// Only the leader applies events, and renews a rollback's leases, so it needs a route to the source.
    private func giveWayIfCutOff() {
        #if SIMULATION
            if StandbyBug.cutOffLeaderStays.isPlanted { return }
        #endif
        guard status.raft.leader == member, !links.period.isConnected,
            host.now >= nextTransfer,
            let volunteer = status.relay.volunteer, volunteer.member != member,
            volunteer.reported.since(links.period.since) >= Self.successionMilliseconds.unreached,
            host.now.since(volunteer.reported) <= RelayLedger.reportMilliseconds
        else { return }
        nextTransfer = host.now.advanced(milliseconds: Self.transferPauseMilliseconds)
        host.submit(.moveLeader(to: volunteer.member))
    }

    private func reload() -> Bool {
        let state = (term: status.published.appliedTerm, index: status.published.applied)
        guard read.map({ $0 != state }) ?? true else { return true }
        do throws(StorageError) {
            record = try reader.read { (keys, _) throws(StorageError) in
                try StandbyRecord(storedOn: keys.connection)
            }
            read = state
            return true
        } catch {
            return false
        }
    }

    private var isHolding: Bool {
        #if SIMULATION
            if StandbyBug.holdReleasedEarly.isPlanted, ledger.reportedHold == record.task.number {
                return false
            }
        #endif
        return record.relays && record.holdsWrites(inTerm: read?.term.rawValue ?? 0)
    }

    private func report() {
        let isDrained = isHolding && open.values.allSatisfy(\.isProbe)
        let settled = { [open, status] in
            open.values.lazy.filter(\.isWrite).map(\.sent.revision).min()
                ?? status.published.revision
        }
        var hold = isDrained ? record.task.number : 0
        #if SIMULATION
            if StandbyBug.openWritesIgnored.isPlanted, isHolding { hold = record.task.number }
        #endif
        guard var report = ledger.report(settled: settled, hold: hold, now: host.now) else {
            return
        }
        report.member = member.rawValue
        report.witness = links.ready?.witness ?? 0
        report.reachesSource =
            links.period.isConnected && options.misconfiguration == nil
            && host.now.since(links.period.since) >= Self.successionMilliseconds.reached
        host.submit(
            .control(
                .standby(
                    .with {
                        $0.action = .report
                        $0.report = report
                    })))
    }

    // MARK: sending

    private var isLagging: Bool {
        host.now.since(lag.first?.since ?? host.now) >= Self.lagMillisecondsMax
            + (links.current?.slowestMilliseconds ?? 0)
    }

    /// Why a call cannot be sent now; nil if it can.
    private func obstacle(to method: Method) -> RelayObstacle? {
        if method != .range, let reason = options.misconfiguration { return .misconfigured(reason) }
        guard record.relays else { return .notFollowing }
        guard let link = links.ready else { return .unreachable(links.failureText) }
        guard method != .range else { return nil }
        let hasUsers = status.published.authMark.isEnabled
        // Where the source would check no permission, the copy of its users does not matter.
        if method == .leaseKeepAlive,
            !hasUsers && link.token.isEmpty || link.status?.renewsWithoutPermission == true
        {
            return nil
        }
        guard abs(host.second - record.usersSecond) <= RelayRecord.usersAgeSecondsMax else {
            return .oldUsers
        }
        guard link.token.isEmpty || hasUsers else { return .missingUsers }
        // Leases must not expire while the standby is behind.
        guard !method.isRepeatable else { return nil }
        return status.published.isOutOfSpace ? .noSpace : isLagging || link.lacksProof ? .lag : nil
    }

    private func refusal(_ reason: String, code: GRPCCode = .unavailable) -> RequestOutcome {
        .failure(
            RPCStatus(code, "etcdserver: this standby cannot forward to its source: \(reason)"))
    }

    /// Returns false if the call has to stay in the queue.
    private func dispatch(_ pending: Pending) -> Bool {
        let call = pending.call
        let now = host.now
        if !record.relays || record.epoch != call.request.epoch {
            call.done(.notTaken)
        } else if now >= call.request.deadline {
            call.done(.failure(EtcdError.timeout.status))
        } else if !pending.isProbe, isHolding {
            return false
        } else if let obstacle = obstacle(to: pending.method) {
            let isPermanent = if case .misconfigured = obstacle { true } else { false }
            // The refusal comes just before the deadline, so that the client sees its reason.
            let patience = call.request.deadline.since(pending.queued) / 8 * 7
            guard isPermanent || now.since(pending.queued) >= patience else { return false }
            call.done(
                refusal("\(obstacle)", code: isPermanent ? .failedPrecondition : .unavailable))
        } else if let users = call.request.users, users != status.published.authMark {
            call.done(.notTaken)
        } else if let link = links.ready {
            var pending = pending
            pending.link = link
            pending.sent = (status.published.revision, link.token)
            open[nextNumber] = pending
            if !pending.isProbe { counts.sent += 1 }
            link.send(
                nextNumber, pending.method,
                pending.isProbe ? Heartbeat.request : call.request.message)
            nextNumber += 1
        }
        return true
    }

    // MARK: receiving

    private var expected: ExpectedSource {
        let isRollback = record.rollback.isActive
        return ExpectedSource(
            clusterID: isRollback ? record.rollback.clusterID : record.sourceClusterID,
            witness: record.witness.lease,
            term: isRollback ? 0 : record.sourceTerm,
            revision: isRollback ? 0 : status.published.revision,
            hasUsers: status.published.authMark.isEnabled, proof: proof)
    }

    private func proof() throws(StandbyFailure) -> ExpectedSource.Proof {
        do throws(StorageError) {
            return try reader.read { (keys, view) throws(StorageError) in
                guard !record.needsWitness else { return .witness }
                let key = try (keys.newestPuts() + keys.lastChanges(count: 1)).first?.key ?? [0]
                return .newestChange(
                    try KeyPage(of: key, at: view.revision, reader: keys, view: view))
            }
        } catch {
            throw .failed("the standby cannot read its database: \(error)")
        }
    }

    private func receive() {
        let expected = expected
        let former = links.all
        for link in former {
            for (number, outcome) in link.step(expected, now: host.now) {
                if let pending = open.removeValue(forKey: number) {
                    take(outcome, of: pending, link)
                }
            }
        }
        links.update(
            needsLink ? SourceEndpoints.all(options.settings, record) : [],
            witness: expected.witness
        ) {
            link in open.values.contains { $0.link === link }
        }
        for link in former where link.failure != nil { abandonCalls(on: link) }
        let local = status.published.revision
        lag.removeAll { $0.revision <= local }
        guard record.relays, let revision = links.current?.heartbeat?.revision,
            revision > lag.last?.revision ?? local, lag.count < Self.lagCountMax
        else { return }
        lag.append((revision, host.now))
    }

    private func take(_ outcome: RequestOutcome, of pending: Pending, _ link: SourceLink) {
        var pending = pending
        pending.link = nil
        switch outcome {
        case .message(let message):
            do throws(WireError) {
                ledger.add(try RelayedResponse(message, to: pending.method))
                pending.call.done(outcome)
            } catch {
                giveUp(pending, EtcdError.timeoutConnectionLost.status)
            }
        case .notTaken: queue.append(pending)
        case .failure(RPCStatus.oversized):
            let error = pending.method.isRepeatable ? EtcdError.responseTooLarge : .responseDropped
            giveUp(pending, error.status)
        case .failure(let status) where link.renew(pending.sent.token, after: status):
            // The source checks a token before it executes anything. The client's own token is not at fault.
            guard !exchange(&pending.hasRenewedLogin, with: true) else {
                return pending.call.done(refusal(status.message))
            }
            queue.append(pending)
        case .failure(let status) where status.isFinal: pending.call.done(outcome)
        case .failure(let status):
            // Go's client repeats even a write after a server's DeadlineExceeded or Canceled.
            let isContext = [.deadlineExceeded, .cancelled].contains(status.code)
            giveUp(pending, isContext ? EtcdError.timeout.status : status)
        }
    }

    /// Fails a call that the source may have executed, or may still execute.
    private func giveUp(_ pending: Pending, _ status: RPCStatus) {
        if pending.isWrite {
            ledger.uncertain = host.now
            counts.unknown = counts.unknown + 1
        }
        pending.call.done(.failure(status))
    }

    /// Sends the repeatable calls of a retired link again; its writes may get their responses until it has closed.
    private func abandonCalls(on link: SourceLink) {
        let isClosed = if case .closed = link.state { true } else { false }
        for (number, var pending) in open.filter({ $0.value.link === link }).sorted(by: {
            $0.key < $1.key
        }) {
            var repeats = pending.method.isRepeatable
            #if SIMULATION
                if StandbyBug.unknownWriteResent.isPlanted { repeats = true }
            #endif
            guard repeats || isClosed else { continue }
            open[number] = nil
            pending.link = nil
            if repeats {
                queue.append(pending)
            } else {
                giveUp(pending, EtcdError.timeoutConnectionLost.status)
            }
        }
    }
}

extension Method {
    /// Whether a second execution of a relayed call is harmless.
    fileprivate var isRepeatable: Bool {
        [.range, .leaseTimeToLive, .leaseLeases, .leaseKeepAlive].contains(self)
    }
}

extension RPCStatus {
    /// Whether a request that has failed with this status can have no further effect.
    fileprivate var isFinal: Bool {
        switch code {
        case .invalidArgument, .notFound, .failedPrecondition, .outOfRange, .permissionDenied,
            .unauthenticated, .resourceExhausted, .unimplemented:
            true
        default: isAny(of: .tooManyRequests)
        }
    }
}
