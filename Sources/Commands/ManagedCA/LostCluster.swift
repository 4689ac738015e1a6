// LostCluster.swift: what the encrypted backups have of a cluster whose hosts are gone, and whether it still runs.
// Belongs here: what the operator is told before the question, and the checks before a replacement. Never here:
// choosing the state (ArchiveCatalog+Choice.swift), this host (ClusterRestoreCommand.swift).

internal import Backup
internal import Etcd
internal import Formatting
internal import Host
internal import Machine
internal import Offline
internal import Settings
internal import Transport

struct LostCluster {
    /// The directory or bucket, without the name of a file or of the archive's folder.
    let place: String
    let contents: BackupSource.Contents
    let catalog: ArchiveCatalog
    let state: ChosenState
    let record: RecoveryRecord
    /// The record of the last cluster that has come from the state's timeline; it has the newest key.
    let heir: RecoveryRecord

    private static let connectNanoseconds: UInt64 = 6_000_000_000

    init(flags: CommandFlags, source: BackupSource) throws(CommandError) {
        let from = flags.text("from")
        let last = String(from.split(separator: "/").last ?? "")
        let isFile = BackupName(last) != nil
        let prefix = String(from.dropLast(last.count + (from.hasSuffix("/") ? 1 : 0)))
        let parent = prefix.isEmpty ? "." : prefix
        let listed = try source.contents(of: isFile ? parent : from)
        guard var catalog = listed.encrypted, isFile || !listed.isPlainNewer else {
            throw Self.refusal(of: listed, at: from)
        }
        if isFile {
            guard let backup = catalog.ownBackups.first(where: { $0.name == last }) else {
                throw .refused("\(from) is no encrypted backup: check its name")
            }
            state = catalog.namingOmissions(of: ChosenState(backup))
        } else {
            catalog = try source.catalog(in: listed, at: from)
            let timeline = try catalog.timeline(named: flags.text("timeline"))
            state = try catalog.choose(try HistoryPoint("to", of: flags), on: timeline)
        }
        // A place may itself be called like the archive's folder, so a bucket's parent is only the second choice.
        let isFolder =
            "\(last)/" == ArchiveLocation.encryptedFolder
            && catalog.store.location.utf8.count <= from.utf8.count + 1
        place = isFile || isFolder ? parent : from
        contents = isFolder ? try source.contents(of: parent) : listed
        self.catalog = catalog
        (record, heir) = try catalog.records(for: state, isNamed: flags.isGiven("timeline"))
    }

    private static func refusal(of contents: BackupSource.Contents, at place: String)
        -> CommandError
    {
        guard contents.plain != nil else {
            return .refused("\(place) has no encrypted backup: check the bucket and the prefix")
        }
        let older =
            ". For an older, encrypted state, name its file or the folder \"encrypted\" in --from"
        return .refused(
            "the newest backups in \(place) are not encrypted, and so lack the CA: see \"Restore a cluster\" in "
                + "Backup.md\(contents.encrypted == nil ? "" : older)")
    }

    /// Prints the state, and the writes that it may lack.
    func describeState() {
        Console.printLine(description)
        state.printWarnings()
        guard state.isNewest, record.config.backup.values[.continuous]?.number == 1 else { return }
        let bucket = record.config.backup.values[.bucket].map { " in \($0.text)" } ?? ""
        Console.warn(
            RowText.line(
                "martlet: the cluster had a continuous backup\(bucket), which would have later writes, but \(place) "
                    + "has no base of it"))
    }

    /// The revision and the age of the state.
    private var description: String {
        func age(_ second: Int64) -> String {
            let seconds = Double(WallClock.secondsSince1970 - second)
            return "\(CivilTime.text(second)), \(Units.duration(seconds: max(2, seconds))) ago"
        }
        let text = "Restoring revision \(state.revision) of timeline \(state.timeline.idText)"
        switch state.source {
        case .scheduled(let backup):
            return "\(text) from the scheduled backup of \(age(backup.second))."
        case .archive(let target):
            let chain = catalog.ownChains(of: state.timeline).first ?? target.chain
            let isNewest = target.chain.name == chain.name && target.revision == chain.end?.revision
            let last = chain.end.flatMap { $0.second > 0 ? $0.second : nil } ?? chain.latestSecond
            return
                "\(text). \(isNewest ? "Its" : "That is not the newest: the timeline's") last change was made at "
                + "\(age(last))."
        }
    }

    /// The names in certificates and the flags that a new member does not get back.
    ///
    /// - Parameter hosts: the names that its certificate will have in any case.
    func losses(for member: Configuration, hosts: [String], replaces: Bool) -> [String] {
        let kept = hosts + (replaces ? record.ca.sharedHosts : [])
        let former =
            record.peerURLs.compactMap(EndpointURL.init(valid:)).map(\.host) + record.ca.sharedHosts
        let names = Set(former).subtracting(kept).sorted()
        let unknown =
            record.flagNames.isEmpty ? "any --san" : "those from --san of \"cluster join\", if any"
        let listed = names.isEmpty ? "" : "\(names.joined(separator: ", ")), and "
        // The backup flags return as cluster settings.
        let restored =
            member.givenFlags
            + ClusterSetting.allCases.filter { $0 != .source && $0 != .auditLog }.map(\.flag)
            + (record.config.values[.auditLog] == nil ? [] : [ClusterSetting.auditLog.flag])
        let flags = record.flagNames.filter { !restored.contains($0) }.map { "--\($0)" }
        var losses = [
            "names in certificates: \(listed)\(unknown). Pass those that clients use with --san"
        ]
        if record.flagNames.isEmpty {
            losses.append("flags, other than those for backups, compaction, limits and timeouts")
        } else if !flags.isEmpty {
            losses.append("flags: \(flags.joined(separator: ", "))")
        }
        if record.config.source.isOn ?? record.flagNames.contains(ClusterSetting.source.flag) {
            losses.append(
                "the source of a standby: the restored cluster accepts writes itself. If the lost "
                    + "one was not promoted, and that source runs, use \"martlet cluster create --standby-of\" instead"
            )
        }
        return losses
    }

    // MARK: before a replacement

    /// Throws if a member with the cluster's CA accepts a connection at one of the last addresses of any timeline.
    func checkDoesNotRespond() throws(CommandError) {
        let addresses = Set(record.peerURLs + catalog.recovery.records.flatMap(\.peerURLs))
        let urls = addresses.sorted().compactMap(EndpointURL.init(valid:))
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
