// SourceFollower.swift: what the leader of a standby does next, by the phase of its cluster.
// Belongs here: retries, stopping, and operators' tasks. Never here: starting a session (SessionStart.swift), threads
// and sockets (Server/Standby).
// Source: Standby.md. All that a successor needs is in the replicated state, so any failure just ends the session.

internal import Etcd
package import Member
package import Raft
internal import Settings
package import Storage

/// Follows the source during one Raft term of its member; confined to one thread, on which it blocks.
package final class SourceFollower {
    private static let idleMilliseconds: UInt64 = 100
    private static let relayingIdleMilliseconds: UInt64 = 20
    private static let usersAgeSeconds: Int64 = 15
    private static let otherSiteMilliseconds: UInt64 = 5000
    private static let blockedMilliseconds: UInt64 = 600_000
    /// The cost to the source of an attempt that may be repeated without a pause.
    private static let cheapMilliseconds: UInt64 = 1000
    /// A session that is current after this long ends the backoff.
    private static let healthyMilliseconds: UInt64 = 5000
    /// How long the source must be unreachable before other members try it; an election there is shorter.
    private static let unreachableMilliseconds: UInt64 = 5000

    private let store: StandbyStore
    private let comparison: Comparison
    private var session: FollowSession?
    private var endpoints: SourceEndpoints
    private var backoff = Backoff()
    /// After a promotion, the source's changes up to this revision were no writes.
    private var checkedRevision: Int64 = 0
    /// How many endpoints have failed the current task.
    private var taskFailures: (task: UInt64?, count: Int) = (nil, 0)
    private var succession: Succession
    /// When a connection last failed, unless another failure has followed.
    private var disconnected: Tick? = Tick(milliseconds: 0)
    private var userChecks = Schedule(milliseconds: 10_000, pauseFactor: 0)
    private var rollback: Rollback?
    /// Finds out whether the source has become unreachable because it now requires a client certificate.
    private var anonymousTrial: (() -> AnonymousTrial)?

    /// - Parameter term: a term in which this member leads and has applied an entry.
    package init(
        _ options: StandbyOptions, term: Term, pages: PageStore, status: SharedStatus,
        host: any StandbyHost
    ) {
        store = StandbyStore(options: options, pages: pages, status: status, term: term, host: host)
        comparison = Comparison(store)
        endpoints = SourceEndpoints(store)
        succession = Succession(store)
    }

    package var term: Term { store.term }
    private var now: Tick { store.host.now }
    private var isOn: Bool { store.options.settings.isOn }

    /// Does the next piece of work, and returns how many milliseconds the caller should pause.
    package func step() -> UInt64 {
        var task: UInt64?
        do throws(StandbyFailure) {
            try store.reload()
            task = store.task?.number
            if let result = anonymousTrial?(), result != .pending {
                anonymousTrial = nil
                var isProof = result == .refused
                #if SIMULATION
                    if StandbyBug.outageCloses.isPlanted { isProof = result != .admitted }
                    if StandbyBug.lateDemandIgnored.isPlanted { isProof = false }
                #endif
                if isProof, session == nil {
                    try store.apply(.sourceNeedsCertificate(true))
                }
            }
            if session == nil, [.copying, .following].contains(store.record.phase) {
                try succession.step(
                    endpointCount: endpoints.count,
                    patienceMilliseconds: Self.unreachableMilliseconds)
            }
            if isOn, store.record.rollback.isActive { return try advanceRollback() }
            rollback = nil
            try isOn
                ? advance()
                : refuseTask("this cluster's leader has no source: see standby-of in Settings.md")
        } catch {
            session = nil
            handle(store.cause(of: error), task: task)
        }
        return session != nil
            ? 0 : store.record.relays ? Self.relayingIdleMilliseconds : Self.idleMilliseconds
    }

    private func advanceRollback() throws(StandbyFailure) -> UInt64 {
        if rollback?.number != store.record.rollback.number { rollback = Rollback(store) }
        backoff = Backoff()
        store.cost = SourceCost()
        disconnected = Tick(milliseconds: 0)
        try rollback?.step()
        return 0
    }

    private func advance() throws(StandbyFailure) {
        if let session { return try advance(session) }
        let contact = store.record.relays ? store.status.relay.condition.contact : nil
        // The relay has already found a member that responds, so neither a search nor a pause is needed.
        if let contact, let disconnected, contact.sent > disconnected {
            endpoints.move(to: contact.endpoint)
            backoff.nextAttempt = now
        }
        guard store.task != nil || succession.hasVolunteer || now >= backoff.nextAttempt else {
            if let contact, disconnected == nil { try checkUsers(at: contact.endpoint) }
            return
        }
        switch store.record.phase {
        case .copying, .following, .demoted: try connect()
        case .stopped where store.task != nil: try connect()
        case .none, .promoted: try checkOtherSite()
        default: break
        }
    }

    /// Keeps the users current while the standby cannot follow, because lease renewals go on.
    private func checkUsers(at endpoint: EndpointURL) throws(StandbyFailure) {
        guard userChecks.isDue(at: now),
            store.host.second - store.record.usersSecond > Self.usersAgeSeconds
        else { return }
        userChecks.ran(for: 0, until: now)
        do throws(StandbyFailure) {
            try UserMirror(store: store, source: try SourceClient(endpoint, for: store))
                .synchronize(
                    confirms: false)
        } catch {
            // The failure that keeps the standby from following decides its pause.
            guard error.isTransient else { throw error }
        }
    }

    private func advance(_ session: FollowSession) throws(StandbyFailure) {
        if let task = store.task {
            switch task.request.action {
            case .prepare, .check: try store.apply(session.run(task))
            case .startRelay: try store.apply(session.startRelay(task))
            case .cutOver: try store.apply(session.cutOver(task))
            default: try store.apply(task.succeeded)
            }
        } else {
            try session.step()
        }
        if store.record.phase != .following { self.session = nil }
        guard let current = store.progress.currentAt, current >= session.started,
            now.since(current) < 1000
        else { return }
        store.cost = SourceCost()
        let failure = session.checkFailure.map { "\(session.source.endpoint): \($0)" } ?? ""
        if store.progress.failure != failure { store.progress.failure = failure }
        if now.since(session.started) >= Self.healthyMilliseconds {
            backoff = Backoff()
            store.silenceCount = 0
        }
    }

    private func connect() throws(StandbyFailure) {
        // A copy frees the space of the attempt before it.
        guard
            !store.status.published.isOutOfSpace || store.record.phase == .copying
                || store.task != nil
        else {
            throw .failed("the standby has a NOSPACE alarm: raise its quota, or free disk space")
        }
        succession.noteAttempt()
        let (source, header) = try endpoints.connect { (source) throws(StandbyFailure) in
            if store.record.phase == .demoted { try requireSuccessor(source) }
        }
        try succession.noteSuccess()
        try source.checkCertificateDemand()
        session = try SessionStart(store: store, comparison: comparison).run(source, at: header)
        checkedRevision = 0
        store.progress.isReplaced = false
    }

    /// Two read-only clusters must not follow each other, so a demoted one follows another only if that is ahead.
    private func requireSuccessor(_ source: SourceClient) throws(StandbyFailure) {
        let phase = try source.record().phase
        store.progress.isReplaced = phase == .promoted
        if phase == .none, store.task?.request.action != .replace {
            try UserMirror(store: store, source: source).requireOwnUsers()
        }
        guard phase.isReadOnly else { return }
        guard phase == .demoted else { throw .failed("that cluster has not been promoted yet") }
        guard try source.header().revision > store.revision else {
            throw .failed(
                "that cluster is demoted too, without later revisions: cancel the demotion of the one that served last"
            )
        }
    }

    // MARK: after a promotion

    /// Looks for a second primary: a former source that is written, or a promoted standby of this cluster.
    private func checkOtherSite() throws(StandbyFailure) {
        let source = try SourceClient(endpoints.current, for: store)
        let clusterID = store.options.clusterID
        let theirs = try source.record()
        let header = theirs.phase.isReadOnly ? nil : try source.header()
        if let header { try endpoints.requireSource(header, from: source) }
        // The source's address may have been moved to this cluster.
        store.progress.isReplaced = theirs.phase == .promoted && header?.clusterID != clusterID
        // Another endpoint may still lead to the former source.
        if header == nil || header?.clusterID == clusterID { endpoints.advance() }
        let hasStrayWrite = store.record.strayRevision > 0
        if hasStrayWrite, theirs.phase == .following, theirs.sourceClusterID == clusterID {
            try store.apply(.strayWrite(revision: 0))
        }
        // Another cluster at that address is no former source, but probably the etcd of a rollback.
        if let header, header.clusterID == store.record.sourceClusterID,
            store.record.phase == .promoted,
            !hasStrayWrite
        {
            let start = checkedRevision > 0 ? checkedRevision : store.record.promotedRevision
            if let revision = try source.write(after: start, through: header) {
                try store.apply(.strayWrite(revision: revision))
            }
            checkedRevision = header.revision
        }
        backoff = Backoff()
        store.cost = SourceCost()
        backoff.nextAttempt = now.advanced(milliseconds: Self.otherSiteMilliseconds)
    }

    // MARK: failures

    /// - Parameter task: the task with which the failed work began. One that has arrived since gets its own attempt.
    private func handle(_ failure: StandbyFailure, task: UInt64?) {
        guard failure != .interrupted, isOn else {
            backoff.nextAttempt = now
            return
        }
        var reason = "\(endpoints.current): \(failure)"
        // With TLS 1.3, a server that wants a client certificate may just close the connection.
        if case .disconnected = failure, store.record.sourceClusterID == 0,
            !succession.hasReachedSource,
            endpoints.current.scheme.isSecure,
            store.options.settings.certFile.isEmpty
        {
            reason += " (if the source requires a client certificate, set --martlet-standby-cert)"
        }
        anonymousTrial = anonymousTrial ?? store.trial(after: failure, at: endpoints.current)
        let contact = store.status.relay.condition.contact
        // A contact with the member that has just failed may be out of date; one with another member is tried once.
        let isElsewhere = contact?.endpoint != endpoints.current && succession.hasReachedSource
        let mayHurry = failure.isOutage && store.cost.milliseconds < Self.cheapMilliseconds
        disconnected = mayHurry ? (isElsewhere ? Tick(milliseconds: 0) : now) : nil
        endpoints.advance()
        // A demoted site expects to be refused until the other one is promoted, and has to follow soon after.
        let isDemoted = store.record.phase == .demoted
        if isDemoted, case .failed = failure { store.cost.logins = 0 }
        backoff.failed(
            at: now, cost: store.cost, endpointCount: endpoints.count,
            pauseMax: isDemoted || store.record.relays ? 1000 : 5000)
        store.cost = SourceCost()
        if case .blocked = failure {
            backoff.nextAttempt = max(
                backoff.nextAttempt, now.advanced(milliseconds: Self.blockedMilliseconds))
        }
        if store.record.phase.isReadOnly { store.progress.failure = reason }
        taskFailures = (task, task == taskFailures.task ? taskFailures.count + 1 : 1)
        do throws(StandbyFailure) {
            try store.noteLoginDemand(in: failure)
            if case .diverged = failure {
                if store.record.phase == .following {
                    try store.apply(
                        .stop(reason: reason, sourceRevision: store.progress.sourceRevision))
                }
            } else if taskFailures.count <= endpoints.count {
                return
            }
            if store.task?.number == task { try refuseTask(reason + advice(after: failure)) }
        } catch {
            // A later attempt finds the same difference, in its proof or in the comparison, which has not advanced.
            return
        }
    }

    private func advice(after failure: StandbyFailure) -> String {
        guard case .diverged = failure, store.task?.request.action == .resume else { return "" }
        guard store.record.phase != .demoted else {
            return
                ". If this cluster has the current data, restore the source from a new snapshot of it, without a "
                + "revision bump. If the source has, run \"martlet resync --replace\""
        }
        return store.progress.sourceRevision > store.revision
            ? ". To discard the standby's data, save it with \"martlet snapshot save\", and add --replace"
            : ". If the source is right, start a new standby with empty data directories and a new place for backups"
    }

    private func refuseTask(_ reason: String) throws(StandbyFailure) {
        if let task = store.task { try store.apply(task.refused(reason)) }
    }
}
