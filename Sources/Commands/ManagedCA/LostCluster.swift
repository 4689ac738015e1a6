// LostCluster.swift: what the encrypted backups have of a cluster whose hosts are gone, and whether it still runs.
// Belongs here: choosing the state and the recovery record, and the checks before a replacement. Never here: this host
// (ClusterRestoreCommand.swift).

internal import Backup
internal import Etcd
internal import Formatting
internal import Host
internal import Machine
internal import Offline
internal import Settings
internal import Transport

struct LostCluster {
    enum State {
        case archived(ArchiveCatalog, ArchiveTarget)
        case scheduled(ScheduledBackup)
    }

    /// The directory or bucket, without the name of a file or of the archive's folder.
    let place: String
    let contents: BackupSource.Contents
    let state: State
    let record: RecoveryRecord
    /// The record of the last cluster that has come from the state's timeline; it has the newest key.
    let heir: RecoveryRecord

    private static let connectNanoseconds: UInt64 = 6_000_000_000

    init(flags: CommandFlags, source: BackupSource) throws(CommandError) {
        let from = flags.text("from")
        let last = String(from.split(separator: "/").last ?? "")
        let named = BackupName(last) == nil ? nil : last
        let isInside = named != nil || "\(last)/" == ArchiveLocation.encryptedFolder
        let parent = String(from.dropLast(last.count + (from.hasSuffix("/") ? 1 : 0)))
        // A place may itself be called like the archive's folder, so a bucket's parent is only the second choice.
        var text = named == nil ? from : parent.isEmpty ? "." : parent
        var contents = try source.contents(of: text)
        state = try Self.choose(in: contents, at: text, named: named, flags, source)
        if isInside, named == nil, contents.store.location.utf8.count <= from.utf8.count + 1 {
            text = parent.isEmpty ? "." : parent
            contents = try source.contents(of: text)
        }
        place = text
        self.contents = contents
        (record, heir) = try Self.records(
            for: state, in: contents, isNamed: flags.isGiven("timeline"))
    }

    private static func choose(
        in contents: BackupSource.Contents, at place: String, named: String?, _ flags: CommandFlags,
        _ source: BackupSource
    ) throws(CommandError) -> State {
        let point = try HistoryPoint("to", of: flags)
        let newestSecond = contents.scheduled.filter(\.isEncrypted).map(\.second).max() ?? 0
        let hasNewerFile =
            contents.encrypted == nil && contents.scheduled.contains { $0.second > newestSecond }
        let hasNewerArchive =
            contents.isPlainNewer
            && (contents.encrypted != nil
                || contents.plain?.chains.first?.latestSecond ?? 0 > newestSecond)
        guard named != nil || !hasNewerFile && !hasNewerArchive else {
            let older =
                contents.encrypted == nil && newestSecond == 0
                ? ""
                : ". For an older, encrypted state, name its file or the folder \"encrypted\" in --from"
            throw .refused(
                "the newest backups in \(place) are not encrypted, and so lack the CA: see \"Restore a cluster\" in "
                    + "Backup.md\(older)"
            )
        }
        if named == nil, contents.encrypted != nil {
            var catalog = try source.archive(in: contents, at: place)
            let timeline = try catalog.timeline(named: flags.text("timeline"))
            return .archived(catalog, try catalog.resolve(point, on: timeline))
        }
        let encrypted = contents.scheduled.filter { $0.isEncrypted && $0.name == named ?? $0.name }
        let timelines = Set(encrypted.compactMap(\.timeline?.idText)).sorted()
        let wanted = flags.text("timeline")
        let newest = encrypted.max { $0.second < $1.second }?.timeline
        let candidates = encrypted.filter { backup in
            guard wanted.isEmpty ? backup.timeline == newest : backup.timeline?.idText == wanted
            else { return false }
            return switch point?.kind {
            case .revision(let revision): backup.revision <= revision
            case .time(let second): backup.second <= second
            case nil: true
            }
        }
        guard
            let backup = candidates.max(by: { ($0.revision, $0.second) < ($1.revision, $1.second) })
        else {
            throw .refused(
                encrypted.isEmpty
                    ? "\(flags.text("from")) has no encrypted backup: check the bucket and the prefix"
                    : "no encrypted backup in \(place) matches --to and --timeline")
        }
        if timelines.count > 1, wanted.isEmpty {
            let names = timelines.joined(separator: ", ")
            Console.warn(
                "martlet: using the newest of the timelines \(names); --timeline chooses another")
        }
        return .scheduled(backup)
    }

    /// The heir's record is used unless a timeline is named, because applications have the newest certificates.
    private static func records(for state: State, in contents: BackupSource.Contents, isNamed: Bool)
        throws(CommandError) -> (record: RecoveryRecord, heir: RecoveryRecord)
    {
        let timeline =
            switch state {
            case .archived(_, let target): target.chain.name.timeline
            case .scheduled(let backup): backup.timeline ?? 0
            }
        return try withArchiveErrors { () throws(ArchiveError) in
            let heirs = try contents.store.recoveryRecords().filter {
                $0.config.ancestors.contains(timeline.idText)
            }
            let newest = heirs.max { $0.config.ancestors.count < $1.config.ancestors.count }
            if let newest, !isNamed { return (newest, newest) }
            let own = try contents.store.recoveryRecord(of: timeline)
            return (own, newest ?? own)
        }
    }

    /// The revision and the age of the state.
    var description: String {
        func age(_ second: Int64) -> String {
            let seconds = Double(WallClock.secondsSince1970 - second)
            return "\(CivilTime.text(second)), \(Units.duration(seconds: max(2, seconds))) ago"
        }
        switch state {
        case .scheduled(let backup):
            return
                "Restoring revision \(backup.revision) from the scheduled backup of \(age(backup.second))."
        case .archived(_, let target):
            let chain = target.chain
            let isNewest = target.revision == target.chain.end?.revision
            let last = chain.end.flatMap { $0.second > 0 ? $0.second : nil } ?? chain.latestSecond
            return
                "Restoring revision \(target.revision) of timeline \(chain.name.timeline.idText). "
                + "\(isNewest ? "Its" : "That is not the newest: the timeline's") last change was made at \(age(last))."
        }
    }

    // MARK: before a replacement

    /// Throws if a member with the cluster's CA accepts a connection at one of its last addresses.
    func checkDoesNotRespond() throws(CommandError) {
        let urls = record.peerURLs.compactMap(EndpointURL.init(valid:))
        let pins = record.ca.authorities.map(\.pin)
        let results = Parallel<Bool>.map(
            urls, until: MonotonicClock.nanoseconds + Self.connectNanoseconds
        ) { url in
            pins.contains { pin in
                if case .success = Result(catching: {
                    try JoinConnection(host: url.host, port: url.port, pin: pin)
                }) {
                    true
                } else {
                    false
                }
            }
        }
        let alive = zip(urls, results).filter { $1 == true }.map(\.0.description)
        guard !alive.isEmpty else { return }
        throw .refused(
            "the cluster is not lost: a member responds at \(alive.joined(separator: ", ")). Recover from it (see "
                + "\"Quorum loss\" in Troubleshooting.md), or stop it permanently. For a rehearsal, use --copy"
        )
    }
}
