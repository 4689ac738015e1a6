// HistoryProof.swift: shows, before the standby follows again, that the source continues its history.
// Belongs here: which keys are read for that. Never here: comparing them (Comparison.swift).
//
// A source that was restored or emptied has made other changes at the standby's last revisions, so reading those few
// keys takes the place of a scan. All keys are compared first where something suggests a restore. Where the evidence
// is merely weak, a standby that relays compares them afterward, because its clients wait.

internal import Etcd
internal import Member
internal import Storage

extension StandbyStore {
    private static let provingChanges = 8

    /// - Throws: `overtaken` if the source has compacted the standby's revision, and `diverged` if it differs there.
    func proveHistory(of source: SourceClient, at header: ResponseHeader, _ comparison: Comparison)
        throws(StandbyFailure)
    {
        #if SIMULATION
            if StandbyBug.historyUnchecked.isPlanted { return }
        #endif
        // A restore restarts the Raft log, and a stopped standby may have found a difference anywhere.
        var isInDoubt = header.raftTerm < record.sourceTerm || record.phase == .stopped
        if record.relays,
            try (source.call(.status) as StatusResponse).raftIndex < record.sourceIndex
        {
            isInDoubt = true
        }
        let isProven = try isSameLastChange(in: source)
        // `martlet forward on` makes a new witness, in case a client has revoked this one.
        if record.needsWitness, task?.request.action != .startRelay,
            try !source.hasWitness()
        {
            throw .failed(
                SourceClient.separateCluster
                    + ", or run \"martlet forward on\" if it is the right one")
        }
        if record.relays { try compareSurvivingKeys(with: source) }
        guard !isProven || isInDoubt else { return }
        comparison.restart()
        if record.relays, !isInDoubt {
            try apply(.needsComparison)
            return
        }
        while let pause = comparison.pauseMilliseconds {
            try self.pause(milliseconds: record.relays ? 0 : pause)
            guard try comparison.comparePage(with: source) else { throw .overtaken }
        }
        if record.sourceIndex > 0 { try apply(.sourceIndex(0)) }
        // Other clusters may have been restored from the same snapshot.
        if record.relay.isOn { try source.grantWitness() }
    }

    /// Compares the keys of the last changes; returns whether that included the change that made the last revision.
    private func isSameLastChange(in source: SourceClient) throws(StandbyFailure) -> Bool {
        let (changes, compacted) = try read { (keys, view) throws(StorageError) in
            (try keys.lastChanges(count: Self.provingChanges), view.compacted)
        }
        guard try compare(changes.map(\.key), at: revision, with: source) else { throw .overtaken }
        let last = changes.filter { $0.record.revision.main == revision }
        guard let deleted = last.first?.key, !last.contains(where: \.record.isLive) else {
            return !last.isEmpty
        }
        // A missing key shows a deletion only if the key existed before.
        guard revision > compacted else { return false }
        return try compare([deleted], at: revision - 1, with: source)
    }

    private func compareSurvivingKeys(with source: SourceClient) throws(StandbyFailure) {
        let newest = try read { (keys, _) throws(StorageError) in
            try keys.newestPuts().prefix(Self.provingChanges)
        }
        // After a mass deletion, the first keys have to do.
        let isCompared =
            if newest.isEmpty {
                try page(from: [0], at: revision, keysMax: 100, bytesMax: commandBytes).compare(
                    with: source)
            } else {
                try compare(newest.map(\.key), at: revision, with: source)
            }
        guard isCompared else { throw .overtaken }
    }

    /// Compares single keys, in one round trip if they are small; returns false if the revision is compacted.
    private func compare(_ keys: [[UInt8]], at revision: Int64, with source: SourceClient)
        throws(StandbyFailure)
        -> Bool
    {
        var rest = keys[...]
        while !rest.isEmpty {
            var pages: [KeyPage] = []
            while pages.reduce(0, { $0 + $1.byteCount }) < commandBytes, let key = rest.popFirst() {
                pages.append(
                    try read { (keys, view) throws(StorageError) in
                        try KeyPage(of: key, at: revision, reader: keys, view: view)
                    })
            }
            for (page, outcome) in zip(
                pages, try source.attempt(.range, pages.map { $0.request.encoded() }))
            where !page.matches(outcome) {
                guard try page.compare(with: source) else { return false }
            }
        }
        return true
    }
}

extension KeyReader {
    /// Those of the last changes that are the current versions of keys, newest first.
    func newestPuts(among count: Int = 1000) throws(StorageError) -> [(
        key: [UInt8], record: KeyRecord
    )] {
        var seen = Set<[UInt8]>()
        return try lastChanges(count: count).filter {
            seen.insert($0.key).inserted && $0.record.isLive
        }
    }
}
