// ArchiveCatalog.swift: the chains of an archive, and which of them has a point in time.
// Belongs here: choosing a timeline and a chain. Never here: replay (ArchiveRebuild.swift).

internal import Etcd
package import Member

/// Runs a piece of the archive for a command.
package func readingArchive<Result>(
    _ body: () throws(ArchiveError) -> Result
) throws(OfflineError) -> Result {
    do throws(ArchiveError) { return try body() } catch { throw .refused("\(error)") }
}

/// A state to rebuild.
package struct ArchiveTarget {
    package let chain: ArchiveChain
    package let revision: Int64
    /// Changes without a revision, such as those of users, count if they were committed before this second.
    let second: Int64?

    /// Whether the archive has no later change, so that it may have missed some before the asked time.
    package var isAtEnd: Bool { second != nil && chain.end?.revision == revision }

    /// A warning if that is so.
    package var endNote: String? {
        guard isAtEnd, let end = chain.end else { return nil }
        return
            "martlet: the archive's last change was made at \(CivilTime.text(end.second)). If the cluster had "
            + "later ones, they are missing"
    }
}

/// The listing of an archive.
package struct ArchiveCatalog {
    package let store: any ArchiveStore
    /// Those that have a base; the most recent comes first.
    package private(set) var chains: [ArchiveChain]
    /// Those whose first base is missing, or not complete.
    let baseless: [ArchiveChain]

    package static let timelineFlag = CommandFlag(
        "timeline", default: "",
        "Timeline of the archive to use, as \"martlet backup list\" shows it. Needed if there are unrelated ones."
    )

    package init(_ store: any ArchiveStore) throws(OfflineError) {
        self.store = store
        let all = try readingArchive { () throws(ArchiveError) in try ArchiveChain.list(in: store) }
        (chains, baseless) = (all.filter { !$0.bases.isEmpty }, all.filter { $0.bases.isEmpty })
    }

    /// Whether a flag's value names an archive rather than a file.
    package static func isArchive(_ text: String) -> Bool {
        text.contains("://") || InputFile.isDirectory(text)
    }

    /// The timelines, with the most recent first.
    package var timelines: [UInt64] {
        var seen = Set<UInt64>()
        return chains.map(\.name.timeline).filter { seen.insert($0).inserted }
    }

    /// The value of `--timeline`; nil if it is not given.
    ///
    /// If it names a chain, the chain's rivals are left out.
    package mutating func timeline(namedBy flags: CommandFlags) throws(OfflineError) -> UInt64? {
        let text = flags.text("timeline")
        guard !text.isEmpty else { return nil }
        if let chain = chains.first(where: { [text, text + "/"].contains($0.name.path) }) {
            let names = rivals(of: chain).map(\.name)
            chains.removeAll { names.contains($0.name) }
            return chain.name.timeline
        }
        if let timeline = UInt64(text, radix: 16), timelines.contains(timeline) { return timeline }
        throw .usage(
            "--timeline: \(store.location) has \(timelines.map(\.idText).joined(separator: ", ")), but not \(text)"
        )
    }

    /// The timeline from which another was restored, and at which revision; nil if none is known.
    package func parent(of timeline: UInt64) throws(OfflineError) -> (id: UInt64, revision: Int64)?
    {
        for chain in chains where chain.name.timeline == timeline {
            for base in chain.bases.reversed() {
                do throws(ArchiveError) {
                    let manifest = try chain.manifest(of: base, in: store)
                    return manifest.parent == 0 ? nil : (manifest.parent, manifest.parentRevision)
                } catch {
                    guard error.isOfFile else { throw .refused("\(error)") }
                }
            }
        }
        return nil
    }

    /// A timeline and its ancestors, each with its last revision that belongs to the first one's history.
    func lineage(of timeline: UInt64) throws(OfflineError) -> [(
        id: UInt64, revision: Int64
    )] {
        var lineage = [(id: timeline, revision: Int64.max)]
        while let last = lineage.last, let parent = try parent(of: last.id),
            !lineage.contains(where: { $0.id == parent.id })
        {
            lineage.append((parent.id, min(parent.revision, last.revision)))
        }
        return lineage
    }

    /// The timeline that descends from all others.
    ///
    /// - Throws: if there is none, or an ancestor has continued beside it. The newest may be a test restore, or
    ///   a cluster that was bootstrapped empty by mistake.
    package func newestTimeline() throws(OfflineError) -> UInt64 {
        var kind = "unrelated timelines"
        for timeline in timelines
        where try Set(lineage(of: timeline).map(\.id)).isSuperset(of: timelines) {
            let start =
                chains.filter { $0.name.timeline == timeline }.map(\.name.created).min() ?? 0
            let others = chains.filter { $0.name.timeline != timeline }
            guard others.contains(where: { $0.end?.second ?? 0 > start }) else {
                try check(newest: timeline)
                return timeline
            }
            kind = "timelines that were written at the same time"
        }
        throw .refused(
            "\(store.location) has \(kind) (\(timelines.map(\.idText).joined(separator: ", "))): choose one with "
                + "--timeline. \"martlet backup list\" describes them")
    }

    package func newestChain(of timeline: UInt64) -> ArchiveChain? {
        chains.first { $0.name.timeline == timeline }
    }

    /// The chains of a timeline and of its ancestors, in the order in which they are searched.
    package func chains(of timeline: UInt64) throws(OfflineError) -> [(
        chain: ArchiveChain, revisionMax: Int64
    )] {
        try lineage(of: timeline).flatMap { id, revision in
            chains.filter { $0.name.timeline == id }.map { ($0, revision) }
        }
    }

    /// Finds a point; nil stands for the newest state.
    package func locate(_ point: HistoryPoint?, on timeline: UInt64) throws(OfflineError)
        -> ArchiveTarget
    {
        let target = try search(point, on: timeline)
        try check(target)
        return target
    }

    /// Whether a time falls into a chain of a timeline that a later chain has replaced.
    package func isInEarlierChain(_ point: HistoryPoint?, on timeline: UInt64) -> Bool {
        guard case .time(let second) = point?.kind else { return false }
        let own = chains.filter { $0.name.timeline == timeline }
        return own.first?.bases[0].since ?? 0 > second
            && own.dropFirst().contains {
                $0.bases[0].since <= second && second <= $0.end?.second ?? 0
            }
    }

    private func search(_ point: HistoryPoint?, on timeline: UInt64) throws(OfflineError)
        -> ArchiveTarget
    {
        let candidates = try chains(of: timeline)
        guard let newest = candidates.first?.chain, let end = newest.end else {
            throw .refused(
                "\(store.location) has nothing of this cluster's timeline, \(timeline.idText)")
        }
        guard let point else {
            return ArchiveTarget(chain: newest, revision: end.revision, second: .max)
        }
        switch point.kind {
        case .revision(let revision):
            for (chain, revisionMax) in candidates
            where (chain.bases[0].end.revision...Int64.max).contains(revision)
                && revision <= min(revisionMax, chain.end?.revision ?? 0)
            {
                return ArchiveTarget(chain: chain, revision: revision, second: nil)
            }
            throw outside("revision \(revision)", candidates.map(\.chain))
        case .time(let second):
            // Nothing is known of the time after a chain that another has replaced.
            for (chain, _) in candidates
            where chain.name == newest.name || second <= chain.end?.second ?? 0 {
                let range = try readingArchive { () throws(ArchiveError) in
                    try chain.revisions(atStartOf: second, in: store)
                }
                guard let range else { continue }
                let revision = try point.revision(among: range, in: store.location)
                return ArchiveTarget(chain: chain, revision: revision, second: second)
            }
            throw outside(CivilTime.text(second), candidates.map(\.chain))
        }
    }

    private func outside(_ point: String, _ chains: [ArchiveChain]) -> OfflineError {
        let windows = chains.flatMap { chain in
            chain.windows.reversed().map {
                "\n  timeline \(chain.name.timeline.idText): \($0.text)"
            }
        }
        return .refused("\(store.location) does not have \(point). It has:\(windows.joined())")
    }
}

extension ArchiveChain.Window {
    /// Its first and last point, for people.
    package var text: String {
        "revision \(base.end.revision) (\(CivilTime.text(base.since))) to revision \(end.revision) "
            + "(\(CivilTime.text(max(end.second, base.since))))"
    }
}
