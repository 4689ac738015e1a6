// ArchiveCatalog+Timelines.swift: the tree of timelines, and which timeline a command uses.
// Belongs here: that choice, and failing if it is ambiguous. Never here: finding a point (ArchiveCatalog+Points.swift),
// the order of two chains (Backup/Archive/ChainOrder.swift).

internal import Etcd
internal import Member
package import Offline

extension ArchiveCatalog {
    /// The timelines, newest first.
    package var timelines: [UInt64] {
        var seen = Set<UInt64>()
        return chains.map(\.name.timeline).filter { seen.insert($0).inserted }
    }

    /// Resolves the value of `--timeline`; nil if it is empty.
    ///
    /// Naming a chain removes its timeline's other chains from the catalog, except those that the chain superseded.
    package mutating func timeline(named text: String) throws(CommandError) -> UInt64? {
        guard !text.isEmpty else { return nil }
        if let chain = chains.first(where: { [$0.name.text, $0.name.path].contains(text) }) {
            chains.removeAll {
                $0.name.timeline == chain.name.timeline && $0.name != chain.name
                    && !chain.supersedes($0)
            }
            return chain.name.timeline
        }
        if let timeline = UInt64(text, radix: 16), timelines.contains(timeline) { return timeline }
        throw .usage(
            "--timeline: \(store.location) has \(timelines.map(\.idText).joined(separator: ", ")), but not \(text)"
        )
    }

    /// The timeline that began after all others had ended.
    ///
    /// - Throws: if there is none, or if it may belong to a cluster that was accidentally bootstrapped empty.
    package func newestTimeline() throws(CommandError) -> UInt64 {
        let heads = chains.heads.map(\.name.timeline)
        guard let newest = heads.first else {
            throw .refused("\(store.location) has no complete base")
        }
        guard heads.contains(where: { $0 != newest }) || !chains.unrelatedChains(to: newest).isEmpty
        else { return newest }
        let areRelated = timelines.allSatisfy { chains.areRelated($0, newest) }
        let kind =
            areRelated ? "timelines that were written at the same time" : "unrelated timelines"
        throw .refused(
            "\(store.location) has \(kind) (\(timelines.map(\.idText).joined(separator: ", "))): choose one with "
                + "--timeline. \"martlet backup list\" describes them, and \"martlet backup now\" on the right cluster "
                + "makes its timeline the default")
    }

    /// The chains of one timeline, newest first.
    package func ownChains(of timeline: UInt64) -> [ArchiveChain] {
        chains.filter { $0.name.timeline == timeline }.newestFirst
    }

    /// The chains of a timeline and of its ancestors, in the order in which they are searched.
    package func chains(of timeline: UInt64) -> [(chain: ArchiveChain, revisionMax: Int64)] {
        chains.lineage(of: timeline).flatMap { id, revision in
            ownChains(of: id).map { ($0, revision) }
        }
    }

    /// Throws if another chain of the same timeline was written concurrently and neither has been superseded.
    ///
    /// Chains that belong to different members (`isSibling`) do not conflict.
    package func checkConcurrentChains(of chain: ArchiveChain) throws(CommandError) {
        let own = ownChains(of: chain.name.timeline)
        let names = own.conflictingChains(of: chain).map(\.name.text)
        guard !names.isEmpty, own.heads.contains(where: { $0.name == chain.name }) else { return }
        throw .refused(
            "the chains \(chain.name.text) and \(names.joined(separator: " and ")) of \(store.location) were written "
                + "at the same time, probably by a cluster and a copy of its data directory. Each member logs its "
                + "chain: name the right one with --timeline. To end the doubt, stop the copy and run "
                + "\"martlet backup now\" on the right cluster")
    }

    /// Whether a later chain starts below this chain's last revision, which implies a rollback.
    func isDiscarded(_ chain: ArchiveChain) -> Bool {
        chains.contains {
            $0.name.timeline == chain.name.timeline && $0.supersedes(chain)
                && $0.bases[0].end.revision < chain.end?.revision ?? 0
        }
    }
}
