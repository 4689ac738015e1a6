// HistorySession.swift: finds a past state for `martlet history`, `diff` and `undo`.
// Belongs here: choosing between the live history, the archive and a file. Never here: what is done with a state.

internal import Backup
internal import Calls
internal import Etcd
internal import Formatting
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Storage
internal import Transport

/// The keys under a prefix at one revision.
struct KeyState {
    let revision: Int64
    /// A human-readable description of the revision and its source.
    let description: String
    let keys: KeyStream
}

/// One command's view of a prefix; confined to its thread.
final class HistorySession {
    static let sourceFlag = CommandFlag(
        "from", formerly: ["source"], default: "",
        help: "Backup directory or s3://BUCKET/PREFIX, a backup file, an etcd snapshot, "
            + "or the client URLs of a standby. "
            + "By default, the cluster's history is used where it reaches, and otherwise its archive."
    )
    static let namespaceFlag = CommandFlag(
        "namespace", short: "n", default: "",
        help: "Only this Kubernetes namespace, and the objects in it.")
    /// How many times, at one-second intervals, to poll for the archive to catch up with a compaction.
    private static let archivePollsMax = 15
    /// The tolerated clock skew between members, plus one second each for rounding and request latency.
    private static let skewSecondsMax = ClockReading.toleranceMilliseconds / 1000 + 2

    let prefix: String
    let client: ClusterClient
    private let flags: CommandFlags
    /// The value of `--from`; empty if the flag is absent.
    private let source: String
    let range: (key: Bytes, end: Bytes)
    /// The cluster of which this one is a standby, once `changes` has told; 0 for none.
    private var sourceClusterID: UInt64 = 0

    /// Whether a source names a cluster instead of a file.
    static func isCluster(_ source: String) -> Bool {
        ["http://", "https://", "unix://", "unixs://"].contains(where: source.hasPrefix)
    }

    /// - Parameter connectsToSource: whether a standby that the flag names takes the place of `--endpoints`.
    init(_ flags: CommandFlags, connectsToSource: Bool = false) throws(CommandError) {
        guard flags.operands.count == 1, let prefix = flags.operands.first else {
            throw .usage(
                "expected one PREFIX, or \"\" for all keys; a time with spaces needs quotes. See --help"
            )
        }
        guard !prefix.unicodeScalars.contains("\u{fffd}") else {
            throw .usage("PREFIX is not valid UTF-8: use the part before the first invalid byte")
        }
        self.flags = flags
        self.prefix = prefix
        let named = flags.text("from")
        let isRedirected = connectsToSource && Self.isCluster(named)
        source = isRedirected ? "" : named
        guard !named.isEmpty || !flags.isGiven("from") else {
            throw .usage("--from is empty")
        }
        guard source.isEmpty || ArchiveCatalog.isArchive(source) || flags.text("timeline").isEmpty
        else {
            throw .usage("--timeline needs an archive, and \(source) is none")
        }
        let endpoints = try EndpointFlags(flags)
        client = ClusterClient(
            isRedirected ? try endpoints.replacingEndpoints(with: named) : endpoints)
        // UTF-8 has no byte 0xff, so incrementing the last byte cannot overflow.
        let bytes = Array(prefix.utf8)
        range = bytes.last.map { (Bytes(bytes), Bytes(bytes.dropLast() + [$0 + 1])) } ?? ([0], [0])
    }

    /// Loaded once, because the key may come from standard input.
    private lazy var loadedSource = Result { [flags] () throws(CommandError) in
        try BackupSource(flags)
    }

    private func backupSource() throws(CommandError) -> BackupSource { try loadedSource.get() }

    /// Opens the backup or snapshot that the flag names.
    func openFile() throws(CommandError) -> PastDatabase {
        try PastDatabase.open(try backupSource().snapshot(source), for: bounds)
    }

    var hasSource: Bool { !source.isEmpty }
    /// Whether `--timeline` is set, which forces reading the archive even if the cluster has the revision.
    var namesTimeline: Bool { !flags.text("timeline").isEmpty }
    var bounds: KeyBounds { KeyBounds(key: range.key, rangeEnd: range.end) }

    // MARK: the cluster

    /// Queries the cluster's history; nil if the server is etcd, or Martlet 0.5.0 or earlier.
    func changes(_ fill: (inout ChangesRequest) -> Void = { _ in }) throws(CommandError)
        -> ChangesResponse?
    {
        var request = ChangesRequest.with(fill)
        (request.key, request.rangeEnd) = range
        return try EndpointFlags.withClientErrors { () throws(ClientError) -> ChangesResponse? in
            do throws(ClientError) {
                let response: ChangesResponse = try client.attempt(.changes, request.encoded())
                sourceClusterID = response.sourceClusterID
                return response
            } catch .refused(let status) where status.code == .unimplemented {
                return nil
            }
        }
    }

    /// The cluster's ID and revision.
    func header() throws(CommandError) -> ResponseHeader {
        let request = RangeRequest.with {
            $0.key = range.key
            $0.countOnly = true
        }
        return (try client.call(.range, request) as ReceivedHeaderResponse).header
    }

    /// The keys that the cluster has at a revision, read in pages of about 4 MiB.
    func liveKeys(at revision: Int64) -> KeyStream {
        var request = RangeRequest.with {
            $0.key = range.key
            $0.rangeEnd = range.end
            $0.revision = revision
            $0.limit = 32
            // A standby's past revisions must be readable while its source is down.
            $0.serializable = sourceClusterID != 0
        }
        var page: [WireKeyValue] = []
        var isLast: Bool = false
        return { [client] () throws(CommandError) in
            while page.isEmpty, !isLast {
                let response = try EndpointFlags.withClientErrors {
                    () throws(ClientError) -> ReceivedRangeResponse? in
                    do throws(ClientError) {
                        return try client.attempt(.range, request.encoded())
                    } catch .protocolError where request.limit > 1 {
                        return nil
                    } catch .refused(EtcdError.compacted.status) {
                        throw .protocolError(
                            reason:
                                "revision \(revision) is compacted. Run the command again, or name a backup"
                        )
                    }
                }
                guard let response else {
                    // The response was too large.
                    request.limit = max(1, request.limit / 16)
                    continue
                }
                page = response.kvs.reversed()
                isLast = response.kvs.count < request.limit
                request.key = Bytes((page.first?.key.array ?? []) + [0])
                let bytes = page.reduce(1) { $0 + $1.key.count + $1.value.count }
                request.limit = max(
                    1, min(10_000, 4 * request.limit, request.limit * (4 << 20) / Int64(bytes)))
            }
            return page.popLast()
        }
    }

    func liveState(at revision: Int64, named name: String? = nil) -> KeyState {
        KeyState(
            revision: revision, description: "\(name ?? "revision \(revision)") of the cluster",
            keys: liveKeys(at: revision))
    }

    // MARK: past states

    /// Returns the state at `point`, or the newest state of the source if `point` is nil.
    ///
    /// - Parameter isOffline: whether to read only the source and not contact the cluster, which may be lost.
    func state(at point: HistoryPoint?, isOffline: Bool = false) throws(CommandError) -> KeyState {
        if Self.isCluster(source) { return try standbyState(at: point, isOffline: isOffline) }
        var live =
            isOffline
            ? nil : try changes { if case .time(let second) = point?.kind { $0.second = second } }
        // Prefer the cluster to resolve a time to a revision, because a backup may lack later changes.
        var exact: HistoryPoint? = if case .revision = point?.kind { point } else { nil }
        var mayBeDiscarded = false
        if case .time(let second) = point?.kind, var found = live {
            if found.sourceClusterID != 0, found.latest == found.revision {
                found = try confirm(found, at: second)
            }
            try allowForSkew(of: &found, at: second)
            live = found
            if let reason = found.discardedPeriod(at: second) {
                try refuseOwnHistory(found, because: reason)
                mayBeDiscarded = true
            } else if found.latest > 0, found.earliest == found.latest {
                exact = HistoryPoint(revision: found.latest)
            }
        }
        if hasSource, !ArchiveCatalog.isArchive(source) {
            let file = try openFile()
            if case .time(let second) = point?.kind {
                try refuseDiscardedPeriod(of: file, at: second)
            }
            let isOwn = try file.timeline() == live?.timeline
            if isOwn { try refuseAfterJump(point, live) }
            return try state(
                of: file, at: try file.revision(at: isOwn ? exact ?? point : point), point, live)
        }
        if !hasSource, !namesTimeline, let point,
            let state = try liveState(at: point, exact: exact, live)
        {
            return state
        }
        let (catalog, timeline) = try archive(of: live, reaching: exact)
        // After a rollback, the cluster's timestamps cannot resolve a time in the discarded period.
        let namesChain = flags.text("timeline").contains("-")
        let own = live.flatMap {
            timeline == $0.timeline && !namesChain && !mayBeDiscarded
                && !catalog.isInEarlierChain(point, on: $0.timeline) ? $0 : nil
        }
        try refuseAfterJump(point, own)
        let wanted = own == nil ? point : exact ?? point
        let chosen = try catalog.choose(wanted, on: timeline, for: .lookUp(latest: own?.latest))
        chosen.printWarnings()
        let sibling = ScratchFile.systemSiblingPath
        switch chosen.source {
        case .archive(let target):
            let rebuild = try ArchiveRebuild(from: catalog.store, beside: sibling)
            return try state(of: try rebuild.run(to: target), at: target.revision, point, live)
        case .scheduled(let backup):
            let file = try PastDatabase.open(
                try catalog.snapshot(of: backup, asNewest: chosen.isNewest, beside: sibling),
                for: bounds)
            if case .time(let second) = wanted?.kind {
                try refuseDiscardedPeriod(of: file, at: second)
            }
            return try state(of: file, at: try file.revision(at: wanted), point, live)
        }
    }

    /// Returns a state of the standby that the flag names, or of its archive.
    private func standbyState(at point: HistoryPoint?, isOffline: Bool) throws(CommandError)
        -> KeyState
    {
        let standby = try HistorySession(flags, connectsToSource: true)
        guard let live = try standby.changes() else {
            throw .refused("\(source) is not a Martlet cluster")
        }
        let state = try standby.state(at: point ?? HistoryPoint(revision: live.revision))
        let isOwn = try isOffline ? true : header().clusterID == live.sourceClusterID
        let note = isOwn ? "" : ", which did not follow this cluster, or only before a restore"
        return KeyState(
            revision: state.revision, description: "\(state.description) at \(source)\(note)",
            keys: state.keys)
    }

    /// Looks up a time after a standby's last change again, once the standby has reached its source's revision.
    private func confirm(_ live: ChangesResponse, at second: Int64) throws(CommandError)
        -> ChangesResponse
    {
        do throws(CommandError) {
            _ = try header()
        } catch {
            throw .refused(
                "the standby may lack changes from before that time (\(error)). For its newest state, name revision "
                    + "\(live.revision)")
        }
        return try changes { $0.second = second } ?? live
    }

    /// Refuses to resolve a time from the cluster's history if changes from that time may have been discarded.
    private func refuseOwnHistory(_ live: ChangesResponse, because reason: String)
        throws(CommandError)
    {
        guard !hasSource, !namesTimeline else { return }
        // If the revision at that time is compacted, the archive is read, which still has the discarded changes.
        guard live.archive.isEmpty || live.latest >= max(1, live.compacted) else { return }
        let revision =
            live.earliest == live.latest && live.latest > 0
            ? "revision \(live.latest)" : "a revision"
        throw .refused(
            "\(reason). To get the state that it had then, "
                + "name an archive or an older backup with --from. To use "
                + "its present history, name \(revision)")
    }

    /// Refuses a time whose changes may be missing from a backup that was made after a rollback or restore.
    private func refuseDiscardedPeriod(of file: PastDatabase, at second: Int64) throws(CommandError)
    {
        let found = try withFileErrors(file.name) { () throws(StorageError) in
            try ChangesResponse(.with { $0.second = second }, reader: file.reader)
        }
        guard let reason = found.discardedPeriod(at: second) else { return }
        throw .refused(
            "according to \(file.name), \(reason). Name an archive, an older backup or a revision")
    }

    /// Widens the revision range for a time if the cluster's clock and the local clock differ, as either may be wrong.
    private func allowForSkew(of live: inout ChangesResponse, at second: Int64) throws(CommandError)
    {
        let skew = live.clock == 0 ? 0 : live.clock - WallClock.secondsSince1970
        guard abs(skew) > Self.skewSecondsMax,
            let shifted = try changes({ $0.second = max(1, second + skew) }),
            shifted.earliest < live.earliest || shifted.latest > live.latest
        else { return }
        Console.warn(
            "martlet: the cluster's clock is \(Units.duration(seconds: Double(abs(skew)))) "
                + "\(skew > 0 ? "ahead of" : "behind") this machine's")
        if live.labeled == 0 { live.labeled = max(1, live.earliest) }
        live.earliest = min(live.earliest, shifted.earliest)
        live.latest = max(live.latest, shifted.latest)
    }

    /// Refuses a time that a clock jump or skew makes ambiguous in the cluster; a backup may not record the jump.
    private func refuseAfterJump(_ point: HistoryPoint?, _ live: ChangesResponse?)
        throws(CommandError)
    {
        guard let live, live.labeled > 0 else { return }
        _ = try point?.revision(from: live.lookup, in: "the cluster")
    }

    /// Returns the state from the cluster's history; nil if the archive must be read instead.
    private func liveState(
        at point: HistoryPoint, exact: HistoryPoint?, _ live: ChangesResponse?
    ) throws(CommandError) -> KeyState? {
        guard case .revision(let revision) = exact?.kind else {
            guard let live else {
                throw .refused(
                    "this server records no times: name a revision, or a backup with --from"
                )
            }
            // The archive helps only if the time may fall among compacted revisions; otherwise throw the lookup error.
            if live.archive.isEmpty || live.earliest > 0 && live.earliest >= live.compacted {
                _ = try point.revision(from: live.lookup, in: "the cluster")
            }
            return nil
        }
        let name = point.explanation(revision: revision)
        guard let live else { return liveState(at: revision) }
        guard revision <= live.revision else {
            throw .refused("\(name) is in the future: the cluster is at \(live.revision)")
        }
        guard revision < live.compacted else { return liveState(at: revision, named: name) }
        guard live.archive.isEmpty else { return nil }
        throw .refused(
            "the history is compacted up to revision \(live.compacted), so it does not have \(name). Name a backup or "
                + "an archive with --from: the cluster has no archive, or tells only the role root of it"
        )
    }

    /// Opens the archive that the flag names, or else the cluster's, and selects a timeline.
    ///
    /// - Parameter point: if it is a revision that the cluster has not archived yet, waits some seconds for it.
    /// - Returns: the archive, and the timeline from `--timeline`, else the cluster's timeline if archived, else nil.
    func archive(
        of live: ChangesResponse?, reaching point: HistoryPoint? = nil
    ) throws(CommandError) -> (ArchiveCatalog, timeline: UInt64?) {
        guard hasSource || live?.archive.isEmpty == false else {
            throw .refused("the cluster names no archive: name one with --from")
        }
        var catalog = try backupSource().catalog(hasSource ? source : live?.archive ?? "")
        if let named = try catalog.timeline(named: flags.text("timeline")) {
            return (catalog, named)
        }
        let timelines =
            catalog.chains.isEmpty ? catalog.ownBackups.map(\.timeline) : catalog.timelines
        guard let live, !hasSource || timelines.contains(live.timeline) else {
            return (catalog, nil)
        }
        for _ in 0..<Self.archivePollsMax where !live.archive.isEmpty {
            let newest = catalog.ownChains(of: live.timeline).first?.end?.revision
            guard case .revision(let revision) = point?.kind, revision > newest ?? .max,
                revision <= live.revision
            else { break }
            sleep(1)
            catalog = try catalog.refreshed()
        }
        return (catalog, live.timeline)
    }

    private func state(
        of database: PastDatabase, at revision: Int64, _ point: HistoryPoint?,
        _ live: ChangesResponse?
    ) throws(CommandError) -> KeyState {
        var description =
            "\(point?.explanation(revision: revision) ?? "revision \(revision)") of \(database.name)"
        if let live, let timeline = try database.timeline() {
            if timeline != live.timeline {
                description += ", which is of another cluster, or of this one before a restore"
            } else if try isOfOtherHistory(database, at: revision) {
                let reason =
                    "was made at another time than in the cluster, whose data was once put back from a copy"
                guard hasSource || namesTimeline else {
                    throw .refused(
                        "\(description) \(reason). To use it all the same, name it with --from"
                    )
                }
                description += ", which \(reason)"
            }
        }
        return KeyState(
            revision: revision, description: description,
            keys: try database.keys(in: bounds, at: revision))
    }

    /// Whether a revision's timestamp differs between `database` and the cluster; a rollback reuses revision numbers.
    private func isOfOtherHistory(_ database: PastDatabase, at revision: Int64) throws(CommandError)
        -> Bool
    {
        guard let theirs = try database.second(of: revision),
            let ours = try changes({ $0.revision = revision })?.second
        else { return false }
        return ours != 0 && ours != theirs
    }
}

extension ChangesResponse {
    /// Why the cluster may have discarded changes that it had at Unix time `second`; nil if nothing suggests so.
    func discardedPeriod(at second: Int64) -> String? {
        if second <= rollbackSecond {
            return
                "at \(CivilTime.text(rollbackSecond)) the archive had changes that the cluster lacks, as after its "
                + "data was put back from a copy"
        }
        guard latest > 0, latest == restoredRevision || latest <= earlierRestoredRevision else {
            return nil
        }
        return
            "the cluster was restored or recovered later, "
            + "and may have had changes after revision \(latest) at that time"
    }

    /// The revisions that this response gives for the requested time.
    fileprivate var lookup: TimeLookup {
        TimeLookup(
            revisions: earliest...max(earliest, latest), labeled: labeled > 0 ? labeled : nil)
    }
}
