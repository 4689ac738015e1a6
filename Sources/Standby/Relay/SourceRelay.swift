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
    func connect(to endpoint: EndpointURL) -> any RelayConnection
    /// Passes a request to the replica, without waiting for the outcome.
    func submit(_ request: ReplicaRequest.Body)
}

/// Runs on every member of a standby; confined to one thread.
package final class SourceRelay {
    package typealias Call = (request: RelayRequest, done: (RelayOutcome) -> Void)

    private struct Pending {
        let call: Call
        let queued: Tick
        var hasRenewedLogin = false
        /// The standby's revision and epoch, and the link's token, when the call was sent.
        var sent = (revision: Int64(0), epoch: UInt64(0), token: "")
        /// A link lives while it is the current one, or has an open call.
        var link: SourceLink?

        var method: Method { call.request.method }
        var isProbe: Bool { method == .range }
        /// Whether a promotion would lose its effect.
        var isWrite: Bool { !method.isRepeatable && method != .compact }
    }

    /// How long a request waits for a connection; below etcdctl's timeout of 5 s, so that its user sees the reason.
    private static let queuedMillisecondsMax: UInt64 = 4000

    /// The lag at which writes wait, because they would probably time out after the source has executed them.
    private static let lagMillisecondsMax: UInt64 = 2000
    private static let lagCountMax = 1000

    private let options: StandbyOptions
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
    private var lastNumber: UInt64 = 0
    private var link: SourceLink?
    /// Links that take no further call.
    private var retired: [SourceLink] = []
    private var linkFailure = ""
    /// The revisions of the link's heartbeats that the standby lacks, oldest first.
    private var lag: [(revision: Int64, since: Tick)] = []
    private var endpointIndex = 0
    private var failureCount = 0
    private var nextAttempt = Tick(milliseconds: 0)
    private var ledger: RelayLedger
    /// Counts the requests that were sent, and the writes among them whose outcome is unknown.
    package private(set) var counts: (sent: UInt64, unknown: UInt64) = (0, 0)

    package init(
        _ options: StandbyOptions, member: MemberID, pages: PageStore, status: SharedStatus,
        host: any RelayHost
    ) {
        (self.options, self.member, self.status, self.host) = (options, member, status, host)
        (reader, ledger) = (LoopStore(pages: pages) { _ in }, RelayLedger(now: host.now))
    }

    /// Whether steps are needed even without new requests or responses.
    package var isActive: Bool { record.relays || !open.isEmpty }

    /// Whether this member would relay a write now, and why not, if it should.
    package var state: (isReady: Bool, failure: String) {
        guard record.relays else { return (false, "") }
        let reason = obstacle(to: .put)
        return (reason == nil, reason ?? "")
    }

    /// Whether not even a lease renewal can be relayed, so that clients should use another member.
    package var isCutOff: Bool {
        record.relays && obstacle(to: .leaseKeepAlive)?.isEmpty == false
    }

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
        guard record.relays else {
            if open.isEmpty { (link, lag) = (nil, []) }
            return ledger.clear()
        }
        report()
        if link == nil, host.now >= nextAttempt { connect() }
    }

    private func reload() -> Bool {
        let state = (term: status.appliedTerm, index: status.applied)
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
        return record.holdsWrites(inTerm: read?.term.rawValue ?? 0)
    }

    private func report() {
        let isDrained = isHolding && open.values.allSatisfy(\.isProbe)
        let settled = { [open, status] in
            open.values.lazy.filter(\.isWrite).map(\.sent.revision).min() ?? status.revision
        }
        var hold = isDrained ? record.task.number : 0
        #if SIMULATION
            if StandbyBug.openWritesIgnored.isPlanted, isHolding { hold = record.task.number }
        #endif
        guard var report = ledger.report(settled: settled, hold: hold, now: host.now) else {
            return
        }
        report.member = member.rawValue
        host.submit(.control(.standby(.with { ($0.action, $0.report) = (.report, report) })))
    }

    // MARK: sending

    /// Why a call cannot be sent now; empty while a connection is being made, and nil if it can.
    private func obstacle(to method: Method) -> String? {
        guard method == .range || options.misconfiguration.isEmpty else {
            return options.misconfiguration
        }
        let age = RelayRecord.usersAgeSecondsMax
        guard method == .range || abs(host.second - record.usersSecond) <= age else {
            return
                "its copy of the source's users is over \(age) s old, or its clock differs from its leader's"
        }
        guard let link, link.isReady else { return linkFailure }
        guard method != .range else { return nil }
        guard link.token.isEmpty || status.authMark.isEnabled else {
            return "the source requires a login, and its users are not copied yet"
        }
        // Leases must not expire while the standby is behind.
        guard !method.isRepeatable else { return nil }
        guard !status.isOutOfSpace else { return "the standby has a NOSPACE alarm" }
        guard let oldest = lag.first, host.now.since(oldest.since) >= Self.lagMillisecondsMax else {
            return nil
        }
        return "the standby lags behind it"
    }

    private func refusal(_ reason: String, code: GRPCCode = .unavailable) -> RelayOutcome {
        let text = reason.isEmpty ? "no response" : reason
        return .failure(
            RPCStatus(code, "etcdserver: this standby cannot forward to its source: \(text)"))
    }

    /// Returns false if the call has to stay in the queue.
    private func dispatch(_ pending: Pending) -> Bool {
        let (call, now) = (pending.call, host.now)
        if !record.relays {
            call.done(.notForwarded)
        } else if now >= call.request.deadline {
            call.done(.failure(EtcdError.timeout.status))
        } else if !pending.isProbe, isHolding {
            return false
        } else if let reason = obstacle(to: pending.method) {
            let isPermanent = !pending.isProbe && !options.misconfiguration.isEmpty
            guard isPermanent || now.since(pending.queued) >= Self.queuedMillisecondsMax else {
                return false
            }
            call.done(refusal(reason, code: isPermanent ? .failedPrecondition : .unavailable))
        } else if let users = call.request.users, users != status.authMark {
            call.done(.usersChanged)
        } else if let link {
            var pending = pending
            (pending.link, pending.sent) = (link, (status.revision, record.epoch, link.token))
            lastNumber += 1
            open[lastNumber] = pending
            if !pending.isProbe { counts.sent += 1 }
            link.send(
                lastNumber, pending.method,
                pending.isProbe ? SourceClient.probe : call.request.message)
        }
        return true
    }

    // MARK: receiving

    private func receive() {
        let local = SourceLink.Local(
            clusterID: record.sourceClusterID, revision: status.revision,
            hasUsers: status.authMark.isEnabled)
        for link in retired + [link].compactMap({ $0 }) {
            do throws(StandbyFailure) {
                for (number, reply) in try link.receive(local, now: host.now) {
                    if let pending = open.removeValue(forKey: number) {
                        take(reply, to: pending, link)
                    }
                }
                if let reason = link.retirement, link === self.link { retire(link, reason) }
            } catch {
                if link === self.link { retire(link, "\(error)") }
                abandonCalls(on: link, repeatableOnly: false)
            }
        }
        retired.removeAll { link in !open.values.contains { $0.link === link } }
        if link?.isReady == true { (failureCount, linkFailure) = (0, "") }
        lag.removeAll { $0.revision <= local.revision }
        guard let revision = link?.sourceRevision, revision > lag.last?.revision ?? local.revision,
            lag.count < Self.lagCountMax
        else { return }
        lag.append((revision, host.now))
    }

    private func take(_ reply: RelayReply, to pending: Pending, _ link: SourceLink) {
        var pending = pending
        pending.link = nil
        switch reply {
        case .response(let message):
            do throws(WireError) {
                let response = try RelayedResponse(message, to: pending.method)
                ledger.add(response)
                pending.call.done(
                    .response(
                        response.fields, revision: response.header.revision,
                        epoch: pending.sent.epoch))
            } catch {
                giveUp(pending, EtcdError.timeoutConnectionLost.status)
            }
        case .notTaken: queue.append(pending)
        case .tooLarge:
            let error = pending.method.isRepeatable ? EtcdError.responseTooLarge : .responseDropped
            giveUp(pending, error.status)
        case .refused(let status) where link.renew(pending.sent.token, after: status):
            // The source checks a token before it executes anything. The client's own token is not at fault.
            guard !exchange(&pending.hasRenewedLogin, with: true) else {
                return pending.call.done(refusal(status.message))
            }
            queue.append(pending)
        case .refused(let status) where status.isFinal: pending.call.done(.failure(status))
        case .refused(let status):
            // Go's client repeats even a write after a server's DeadlineExceeded or Canceled.
            let isContext = [.deadlineExceeded, .cancelled].contains(status.code)
            giveUp(pending, isContext ? EtcdError.timeout.status : status)
        }
    }

    /// Fails a call that the source may have executed, or may still execute.
    private func giveUp(_ pending: Pending, _ status: RPCStatus) {
        if pending.isWrite { (ledger.uncertain, counts.unknown) = (host.now, counts.unknown + 1) }
        pending.call.done(.failure(status))
    }

    // MARK: connecting

    private func connect() {
        let endpoints = SourceEndpoints.all(options.settings, record)
        let endpoint = endpoints[endpointIndex % endpoints.count]
        link = SourceLink(host.connect(to: endpoint), to: endpoint, options.settings, now: host.now)
    }

    /// Sends no further call on the current link; its open writes may still get their responses.
    private func retire(_ link: SourceLink, _ reason: String) {
        self.link = nil
        retired.append(link)
        abandonCalls(on: link, repeatableOnly: true)
        (linkFailure, endpointIndex, failureCount) = (
            "\(link.endpoint): \(reason)", endpointIndex + 1, failureCount + 1
        )
        // Each endpoint gets one attempt at once. A refused login costs the source a password hash.
        let rounds = UInt64(failureCount / SourceEndpoints.all(options.settings, record).count)
        nextAttempt = host.now.advanced(
            milliseconds: min(rounds, 10) * (link.hasFailedLogin ? 1000 : 100))
    }

    private func abandonCalls(on link: SourceLink, repeatableOnly: Bool) {
        for (number, var pending) in open.sorted(by: { $0.key < $1.key })
        where pending.link === link {
            var repeats = pending.method.isRepeatable
            #if SIMULATION
                if StandbyBug.unknownWriteResent.isPlanted { repeats = true }
            #endif
            guard repeats || !repeatableOnly else { continue }
            (open[number], pending.link) = (nil, nil)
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
