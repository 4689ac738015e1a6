// BackupCommands.swift: shows and proves what a continuous backup can restore.
// Belongs here: what is said, and the exit status. Never here: reading the archive (Offline/Archive).

internal import Etcd
internal import Member
internal import Offline

/// `martlet backup list` and `martlet backup verify`.
enum BackupCommands {
    static let all = [
        command(
            "list", "show what a continuous backup can restore",
            """
            Prints the timelines of a continuous backup, and the revisions and times that each can restore. It
            goes by the names of the files; "martlet backup verify" reads them. A bucket is accessed with the
            same AWS_* variables as in the server.
            """, list),
        command(
            "verify", "prove that a continuous backup can be restored",
            """
            Replays every base and log file of a continuous backup, compares the hashes that the cluster had, and
            checks the newest database. It exits with status 1 if a file is missing or corrupt, and prints what
            can still be restored. It needs space for one copy of the database in TMPDIR, or in /var/tmp.
            """, verify),
    ]

    private static func command(
        _ name: String, _ purpose: String, _ summary: String,
        _ run: @escaping @Sendable (ArchiveCatalog, [UInt64], [String]) throws(OfflineError) -> Void
    ) -> Command {
        let form = CommandForm(
            usage: "backup \(name) DIR|s3://BUCKET/PREFIX", purpose: purpose, summary: summary,
            fileCount: 1,
            flags: [CommandFlag("timeline", default: "", "The only timeline to look at.")],
            shared: [])
        return Command(words: ["backup", name], form: form) { (flags) throws(OfflineError) in
            var catalog = try ArchiveLocation.open(flags.files[0])
            let named = try catalog.timeline(namedBy: flags)
            try run(
                catalog, named.map { [$0] } ?? catalog.timelines, conflicts(in: catalog, of: named))
        }
    }

    /// What would make a restore of the newest state refuse, although the files of each chain may be intact.
    private static func conflicts(in catalog: ArchiveCatalog, of timeline: UInt64?) -> [String] {
        guard let newest = timeline.flatMap(catalog.newestChain) ?? catalog.chains.first else {
            return []
        }
        return [
            catalog.missingBase(after: newest, isAnyTimeline: timeline == nil),
            catalog.rivalry(of: newest),
        ]
        .compactMap { $0.map(RowText.line) }
    }

    private static func chains(of timeline: UInt64, in catalog: ArchiveCatalog) throws(OfflineError)
        -> [ArchiveChain]
    {
        let parent = try catalog.parent(of: timeline).map {
            ", restored from timeline \($0.id.idText) at revision \($0.revision)"
        }
        Console.say("timeline \(timeline.idText)\(parent ?? "")")
        return catalog.chains.filter { $0.name.timeline == timeline }.reversed()
    }

    @Sendable
    private static func list(_ catalog: ArchiveCatalog, _ timelines: [UInt64], conflicts: [String])
        throws(OfflineError)
    {
        for timeline in timelines {
            let chains = try chains(of: timeline, in: catalog)
            let windows = chains.flatMap(\.windows)
            if windows.isEmpty { Console.say("  nothing can be restored") }
            for (previous, window) in zip([nil] + windows, windows) {
                if let previous {
                    let isRollback = window.base.end.revision < previous.end.revision
                    Console.say(
                        isRollback ? "  rollback: revision numbers are used again" : "  gap")
                }
                Console.say("  \(window.text)")
            }
            if chains.contains(where: { $0.windows.last?.end.revision != $0.end?.revision }) {
                Console.say(
                    "  a file is missing, so later revisions cannot be restored: run \"martlet backup verify\""
                )
            }
            let logBytes = chains.flatMap(\.segments).reduce(UInt64(0)) {
                $0 &+ UInt64($1.byteCount)
            }
            Console.say(
                "  \(Units.count(chains.flatMap(\.bases).count, "base")), \(readableSize(logBytes)) of log"
            )
        }
        for conflict in conflicts { Console.say(conflict) }
    }

    @Sendable
    private static func verify(
        _ catalog: ArchiveCatalog, _ timelines: [UInt64], conflicts: [String]
    )
        throws(OfflineError)
    {
        var faultCount = 0
        for timeline in timelines {
            for chain in try chains(of: timeline, in: catalog) {
                for (position, base) in chain.bases.enumerated() {
                    let next = chain.bases.dropFirst(position + 1).first
                    let rebuild = try ArchiveRebuild(
                        from: catalog.store, beside: ScratchFile.systemPlace)
                    let result = try rebuild.verify(base, of: chain, until: next)
                    if let last = result.lastRevision {
                        Console.say("  revisions \(base.end.revision) to \(last) can be restored")
                    }
                    guard let fault = result.fault else { continue }
                    Console.say("  \(RowText.line(fault))")
                    faultCount += 1
                }
            }
        }
        guard conflicts.isEmpty else { throw .refused(conflicts.joined(separator: "\n")) }
        guard faultCount == 0 else { throw .refused("the archive has missing or corrupt files") }
        Console.say("all files are intact")
    }
}
