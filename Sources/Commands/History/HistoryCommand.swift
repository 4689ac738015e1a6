// HistoryCommand.swift: lists what changed under a prefix, and when.
// Belongs here: reading the archive and the cluster in order. Never here: the output (HistoryListing.swift).

internal import Backup
internal import Etcd
internal import Member
internal import Offline
internal import Storage

/// `martlet history PREFIX [--since T]`.
struct HistoryCommand {
    static let command = Command(
        words: ["history"],
        spec: CommandSpec(
            usage: "history PREFIX",
            purpose: "list what changed and when, and point out mass deletions",
            summary: """
                Lists how many keys under PREFIX were created, changed and deleted in each second, and marks mass
                deletions. Flags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS.
                """,
            fileCount: 1, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "since", default: "1h",
                    help: "Where the list starts: \(HistoryPoint.acceptedFormats)."),
                HistorySession.sourceFlag,
                ArchiveCatalog.timelineFlag, OutputFormat.flag,
            ] + BackupSource.flags + EndpointFlags.all)
    ) { (flags) throws(CommandError) in
        guard let since = try HistoryPoint("since", of: flags) else { return }
        var command = HistoryCommand(
            session: try HistorySession(flags, connectsToSource: true),
            since: since,
            output: try OutputFormat(flags))
        try command.run(source: flags.text("from"), flags: flags)
    }

    private let session: HistorySession
    private let since: HistoryPoint
    private var listing: HistoryListing
    /// Changes up to this revision have been listed or precede `--since`.
    private var listedRevision: Int64 = 1
    /// Changes before this Unix time are skipped; 0 if `--since` is a revision.
    private var second: Int64 = 0

    private init(session: HistorySession, since: HistoryPoint, output: OutputFormat) {
        self.session = session
        self.since = since
        listing = HistoryListing(output)
        switch since.kind {
        case .revision(let revision): listedRevision = max(1, revision - 1)
        case .time(let time): second = time
        }
    }

    private mutating func run(source: String, flags: CommandFlags) throws(CommandError) {
        if !session.hasSource, !session.namesTimeline {
            try listCluster()
        } else if !session.hasSource || ArchiveCatalog.isArchive(source) {
            let (catalog, named) = try session.archive(
                of: session.hasSource ? nil : try session.changes())
            let timeline = if let named { named } else { try catalog.newestTimeline() }
            guard !catalog.chains(of: timeline).isEmpty else {
                throw BackupSource.lacksArchive(
                    catalog.store.location, scheduled: catalog.scheduled)
            }
            let ends = catalog.chains(of: timeline).map {
                min($0.chain.end?.revision ?? 0, $0.revisionMax)
            }
            try checkStart(before: ends.max() ?? 0, of: "the archive")
            try list(catalog, timeline, through: .max, announces: true)
        } else {
            let file = try session.openFile()
            try checkStart(before: file.revision, of: "the file")
            let read = { [session] (request: ChangesRequest) throws(CommandError) in
                try withFileErrors(source) { () throws(StorageError) in
                    try session.scan(request, file.reader)
                }
            }
            announceStart(try read(.with { $0.second = second }).earliest)
            try list(through: file.revision, read)
        }
        try listing.finish(
            prefix: session.prefix,
            undo: [
                "martlet undo", session.prefix.shellWordOrEmpty,
                source.isEmpty ? "" : "--from \(source.shellWord)",
            ]
            .filter { !$0.isEmpty }.joined(separator: " ")
                + flags.repeated(["timeline"] + EndpointFlags.repeatable))
    }

    /// The revision after the newest is allowed, so that a script can ask for what is new since its last run.
    private func checkStart(before newest: Int64, of place: String) throws(CommandError) {
        guard case .revision(let revision) = since.kind, revision - 1 > newest else { return }
        throw .refused(
            "--since names revision \(revision), but \(place) is at \(newest). "
                + "Give a time as a date, or as an age such as 1h"
        )
    }

    private mutating func announceStart(_ revision: Int64) {
        listedRevision = max(listedRevision, revision)
        Console.warn("changes after \(since.explanation(revision: listedRevision))")
    }

    private mutating func listCluster() throws(CommandError) {
        if try session.changes()?.sourceClusterID ?? 0 != 0 {
            do throws(CommandError) {
                _ = try session.header()
            } catch {
                listing.note("the source's latest changes may be missing: \(error)")
            }
        }
        guard let live = try session.changes({ $0.second = second }) else {
            throw .refused(
                "this server is etcd, or Martlet 0.5.0 or earlier: name a backup or a standby with --from"
            )
        }
        try checkStart(before: live.revision, of: "the cluster")
        announceStart(live.earliest)
        if second > 0, !session.namesTimeline, let reason = live.discardedPeriod(at: second) {
            Console.warn("martlet: \(reason). To list those, name the archive with --from")
        }
        if listedRevision < live.compacted, !live.archive.isEmpty {
            do throws(CommandError) {
                let (catalog, timeline) = try session.archive(
                    of: live, reaching: HistoryPoint(revision: live.compacted))
                try list(
                    catalog, timeline ?? live.timeline, through: live.compacted, announces: false)
            } catch {
                listing.note("the archive cannot be read: \(error)")
            }
        }
        try list(through: live.revision) { [session] (request) throws(CommandError) in
            try session.changes { $0 = request } ?? .empty
        }
    }

    /// Lists the archived changes up to revision `end`.
    private mutating func list(
        _ catalog: ArchiveCatalog, _ timeline: UInt64, through end: Int64, announces: Bool
    ) throws(CommandError) {
        let chains = catalog.chains(of: timeline)
        var start: Int64 = 1
        for (chain, _) in chains where second > 0 {
            guard let point = try catalog.lookUp(second, in: chain) else { continue }
            start = point.lookup.revisions.lowerBound
            break
        }
        if announces { announceStart(start) }
        listedRevision = max(listedRevision, start)
        let rebuild = try ArchiveRebuild(from: catalog.store, beside: ScratchFile.systemSiblingPath)
        for (chain, revisionMax) in chains.reversed() {
            try catalog.checkConcurrentChains(of: chain)
            let shared = catalog.lastSharedRevision(of: chain, on: timeline) ?? .max
            if let last = chain.end, last.revision > shared, last.second >= second {
                listing.note(
                    "revisions after \(shared) of chain \(chain.name.text) are not listed: a copy of the cluster made "
                        + "them, or the data was then put back from a copy. --timeline=\(chain.name.text) reads them"
                )
            }
            for window in chain.windows {
                let last = min(end, revisionMax, shared, window.end.revision)
                skip(
                    through: min(window.base.end.revision, last),
                    "are not in the archive, or a restore skipped these numbers")
                guard listedRevision < last else { continue }
                try rebuild.visit(chain, after: listedRevision, through: last) {
                    (reader, revision) throws(StorageError) in
                    try list(through: revision) { [session] (request) throws(StorageError) in
                        try session.scan(request, reader)
                    }
                }
            }
        }
    }

    /// Lists the changes after `listedRevision`, page by page.
    private mutating func list<Failure: Error>(
        through end: Int64, _ read: (ChangesRequest) throws(Failure) -> ChangesResponse
    ) throws(Failure) {
        var position = PackedRevision(main: listedRevision + 1).rawValue
        while position > 0, listedRevision < end {
            let page = try read(
                .with {
                    $0.position = position
                    $0.through = end
                })
            skip(through: min(page.compacted, end), "are compacted")
            for change in page.changes where change.second == 0 || change.second >= second {
                listing.add(change)
            }
            position = page.position
            listedRevision = max(
                listedRevision, position > 0 ? PackedRevision(rawValue: position).main - 1 : end)
        }
    }

    private mutating func skip(through revision: Int64, _ reason: String) {
        guard revision > listedRevision else { return }
        listing.note("revisions \(listedRevision + 1) to \(revision) \(reason)")
        listedRevision = revision
    }
}

extension HistorySession {
    /// Executes a changes request for the session's prefix on a local database.
    fileprivate func scan(_ request: ChangesRequest, _ reader: KeyReader) throws(StorageError)
        -> ChangesResponse
    {
        var request = request
        (request.key, request.rangeEnd) = range
        return try ChangesResponse(request, reader: reader)
    }
}
