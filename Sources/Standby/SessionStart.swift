// SessionStart.swift: brings a standby from a new connection to the point where a watch can continue its data.
// Belongs here: the choice between a watch, a replay and a copy. Never here: retries (SourceFollower.swift).
//
// The watch is opened first. The source then cannot be replaced unnoticed between the proof and the watch, and the
// changes during a download and an import queue on the standby instead of becoming a backlog in the source.

internal import Etcd
internal import Member
internal import Offline

/// One attempt to start a session.
struct SessionStart {
    /// The assumed size of a revision, which the source reads for a watch even if the attempt then fails.
    private static let revisionBytes = 4096

    let store: StandbyStore
    let comparison: Comparison

    func run(_ source: SourceClient, at header: ResponseHeader) throws(StandbyFailure)
        -> FollowSession
    {
        store.progress.sourceRevision = header.revision
        let record = store.record
        let replaces = store.task?.request.action == .replace
        guard record.phase != .copying else {
            return try copy(
                from: source.endpoint,
                backup: store.isResynchronizing && !replaces ? record.gapBackup : nil)
        }
        guard record.phase != .following || header.clusterID == record.sourceClusterID else {
            throw .diverged(
                "the source is now cluster \(header.clusterID.idText) instead of \(record.sourceClusterID.idText): it "
                    + "was restored or replaced")
        }
        do throws(StandbyFailure) {
            return try resume(source, at: header)
        } catch .diverged where replaces, .overtaken where replaces {
            return try copy(from: source.endpoint)
        } catch .overtaken {
            try store.checkOvertaking(by: header)
            return try copy(from: source.endpoint, backup: try store.awaitBackup())
        }
    }

    private func resume(_ source: SourceClient, at header: ResponseHeader) throws(StandbyFailure)
        -> FollowSession
    {
        try store.require(store.revision, in: header)
        let backlog = header.revision - store.revision
        let replays = backlog > (store.needsSnapshot ? 0 : store.backlogRevisionsMax)
        if !replays { store.cost.bytes += Int(backlog) * Self.revisionBytes }
        let events = watch(
            source, after: replays ? header.revision : store.revision, at: header)
        try store.proveHistory(of: source, at: header, comparison)
        guard replays else {
            return try FollowSession(
                store: store, source: source, events: events, at: header, comparison: comparison)
        }
        try store.follow(header)
        try store.replay(try source.snapshot())
        guard store.revision >= header.revision else {
            throw .failed("the snapshot comes from a member that lags")
        }
        return try session(at: source.endpoint, events, header)
    }

    /// - Parameter backup: the backup of the present data, if the source has to pass the checks of a resynchronization.
    private func copy(from endpoint: EndpointURL, backup: String? = nil) throws(StandbyFailure)
        -> FollowSession
    {
        let source = try SourceClient(endpoint, for: store)
        let second = store.host.second
        let header = try source.header()
        if backup != nil { try store.checkOvertaking(by: header) }
        let events = watch(source, after: header.revision, at: header)
        let snapshot = try source.snapshot()
        if backup != nil { try store.checkAncestry(of: snapshot) }
        try store.copy(snapshot, at: header, second: second, backup: backup ?? "")
        comparison.restart()
        return try session(at: endpoint, events, header)
    }

    private func watch(_ source: SourceClient, after revision: Int64, at header: ResponseHeader)
        -> EventStream
    {
        let events = EventStream(
            after: revision, of: header.clusterID, from: source, for: store)
        store.watch = events
        return events
    }

    /// Starts a session on a new connection, because a load balancer may have closed the one that was idle meanwhile.
    private func session(at endpoint: EndpointURL, _ events: EventStream, _ header: ResponseHeader)
        throws(StandbyFailure) -> FollowSession
    {
        try FollowSession(
            store: store, source: try SourceClient(endpoint, for: store), events: events,
            at: header, comparison: comparison)
    }
}
