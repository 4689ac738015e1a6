// SourceFollower.swift: what the leader of a standby does next, by the phase of its cluster.
// Belongs here: connecting, stopping, and operators' tasks. Never here: threads and sockets (Server/Standby).
// Source: Standby.md. All that a successor needs is in the replicated state, so any failure just ends the session.

internal import Etcd
package import Member
package import Raft
package import Settings
package import Storage

/// Follows the source during one Raft term of its member; confined to one thread, on which it blocks.
package final class SourceFollower {
    private static let idleMilliseconds: UInt64 = 100
    private static let retryMillisecondsMax: UInt64 = 5000
    private static let blockedMilliseconds: UInt64 = 600_000

    private let settings: StandbySettings
    private let clusterID: UInt64
    private let spoolPath: String
    private let quotaBytes: Int64?
    private let store: StandbyStore
    private var session: FollowSession?
    /// After a promotion, the source's changes up to this revision were no writes.
    private var checkedRevision: Int64 = 0
    private var endpointIndex = 0
    private var failureCount = 0
    /// How many endpoints have failed the current task.
    private var taskFailures = (task: UInt64(0), count: 0)
    private var nextAttempt = Tick(milliseconds: 0)

    /// - Parameters:
    ///   - term: a term in which this member leads and has applied an entry.
    ///   - spoolPath: snapshots are stored temporarily next to this path.
    package init(
        _ settings: StandbySettings, clusterID: UInt64, term: Term, pages: PageStore,
        status: SharedStatus,
        budget: MemoryBudget, quotaBytes: Int64? = nil, spoolPath: String, host: any StandbyHost
    ) {
        (self.settings, self.clusterID, self.spoolPath) = (settings, clusterID, spoolPath)
        self.quotaBytes = quotaBytes
        store = StandbyStore(pages, status: status, term: term, budget: budget, host: host)
    }

    package var term: Term { store.term }
    private var now: Tick { store.host.now }
    private var endpoint: EndpointURL {
        settings.endpoints[endpointIndex % settings.endpoints.count]
    }

    /// Does the next piece of work, and returns how many milliseconds the caller should pause.
    package func step() -> UInt64 {
        do throws(StandbyFailure) {
            try store.reload()
            try settings.isOn
                ? advance() : refuseTask("this cluster's leader lacks --martlet-standby-of")
        } catch {
            session = nil
            handle(error)
        }
        return session == nil ? Self.idleMilliseconds : 0
    }

    private func advance() throws(StandbyFailure) {
        if let session {
            if let task = store.task {
                try store.apply(
                    [.prepare, .check].contains(task.request.action)
                        ? session.run(task) : task.succeeded)
            } else {
                try session.step()
            }
            if store.record.phase != .following { self.session = nil }
            guard now.since(store.progress.currentAt ?? Tick(milliseconds: 0)) < 1000,
                failureCount > 0
            else { return }
            (failureCount, store.progress.failure) = (0, "")
            return
        }
        guard store.task != nil || now >= nextAttempt else { return }
        switch store.record.phase {
        case .copying, .following, .demoted: try connect()
        case .stopped where store.task != nil: try connect()
        case .none, .promoted: try checkOtherSite()
        default: break
        }
    }

    private func connect() throws(StandbyFailure) {
        let source = try SourceClient(endpoint, settings, host: store.host)
        if store.record.phase == .demoted { try requireSuccessor(source) }
        let header = try source.header()
        guard header.clusterID != clusterID else {
            throw .failed(
                "it has this cluster's own ID: name another source, or start the standby with empty data directories "
                    + "and another --initial-cluster-token")
        }
        guard (1..<1 << 42).contains(header.revision) else {
            throw .failed("its revision is out of range")
        }
        store.progress.sourceRevision = header.revision
        let (record, action) = (store.record, store.task?.request.action)
        guard record.phase != .following || header.clusterID == record.sourceClusterID else {
            throw .diverged(
                "the source is now cluster \(header.clusterID.idText) instead of \(record.sourceClusterID.idText): it "
                    + "was restored or replaced")
        }
        // Attempts that keep failing take at most a fifth of the source's time.
        let start = now
        defer { nextAttempt = now.advanced(milliseconds: min(4 * now.since(start), 60_000)) }
        guard record.phase != .copying else { return try copy(from: source) }
        do throws(StandbyFailure) {
            try follow(source)
        } catch .diverged where action == .replace {
            try copy(from: try SourceClient(endpoint, settings, host: store.host))
        }
    }

    private func copy(from source: SourceClient) throws(StandbyFailure) {
        try store.copy(
            from: source, at: try source.header(), beside: spoolPath, quotaBytes: quotaBytes)
        try follow(source)
    }

    /// Two read-only clusters must not follow each other, so a demoted one follows another only if that is ahead.
    private func requireSuccessor(_ source: SourceClient) throws(StandbyFailure) {
        let phase = try source.record().phase
        store.progress.isReplaced = phase == .promoted
        guard phase.isReadOnly else { return }
        guard phase == .demoted else { throw .failed("that cluster has not been promoted yet") }
        guard try source.header().revision > store.revision else {
            throw .failed(
                "that cluster is demoted too, without later revisions: cancel the demotion of the one that served last"
            )
        }
    }

    private func follow(_ source: SourceClient) throws(StandbyFailure) {
        session = try FollowSession(
            store, source, at: try source.header(), settings, spoolPath: spoolPath)
        (checkedRevision, store.progress.isReplaced) = (0, false)
    }

    /// Looks for a second primary: a former source that is written, or a promoted standby of this cluster.
    private func checkOtherSite() throws(StandbyFailure) {
        nextAttempt = now.advanced(milliseconds: Self.retryMillisecondsMax)
        let source = try SourceClient(endpoint, settings, host: store.host)
        let phase = try source.record().phase
        let header = phase.isReadOnly ? nil : try source.header()
        // The source's address may have been moved to this cluster.
        store.progress.isReplaced = phase == .promoted && header?.clusterID != clusterID
        guard let header, header.clusterID != clusterID, store.record.phase == .promoted,
            store.record.strayRevision == 0
        else { return }
        let start = checkedRevision > 0 ? checkedRevision : store.record.promotedRevision
        if let revision = try source.write(after: start, through: header, for: store) {
            try store.apply(.strayWrite(revision: revision))
        }
        checkedRevision = header.revision
    }

    private func handle(_ failure: StandbyFailure) {
        guard failure != .interrupted, settings.isOn else {
            nextAttempt = now
            return
        }
        let reason = "\(endpoint): \(failure)"
        (endpointIndex, failureCount) = (endpointIndex + 1, failureCount + 1)
        let rounds = UInt64(min(failureCount / settings.endpoints.count, 8))
        let pause = min(
            Self.idleMilliseconds << rounds,
            store.record.phase == .demoted ? 1000 : Self.retryMillisecondsMax)
        nextAttempt = max(nextAttempt, now.advanced(milliseconds: pause))
        if case .blocked = failure {
            nextAttempt = now.advanced(milliseconds: Self.blockedMilliseconds)
        }
        if store.record.phase.isReadOnly { store.progress.failure = reason }
        let task = store.task?.number ?? 0
        taskFailures = (task, task == taskFailures.task ? taskFailures.count + 1 : 1)
        do throws(StandbyFailure) {
            if case .diverged = failure {
                if store.record.phase == .following {
                    try store.apply(
                        .stop(reason: reason, sourceRevision: store.progress.sourceRevision))
                }
            } else if taskFailures.count <= settings.endpoints.count {
                return
            }
            try refuseTask(reason + advice(after: failure))
        } catch {
            // The next attempt finds the same difference, because it starts with a comparison.
            return
        }
    }

    private func advice(after failure: StandbyFailure) -> String {
        guard case .diverged = failure, store.task?.request.action == .resume else { return "" }
        return store.progress.sourceRevision > store.revision + 1
            ? ". To discard the standby's data, save it with \"martlet snapshot save\", and add --replace"
            : ". If the source is right, start a new standby with empty data directories"
    }

    private func refuseTask(_ reason: String) throws(StandbyFailure) {
        if let task = store.task { try store.apply(task.refused(reason)) }
    }
}
