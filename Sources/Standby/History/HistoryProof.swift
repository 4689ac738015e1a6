// HistoryProof.swift: shows, before the standby follows again, that the source continues its history.
// Belongs here: which keys are read for that. Never here: comparing them (Comparison.swift).
//
// A source that was restored or emptied has made other changes at the standby's last revisions, so reading those few
// keys takes the place of a scan. All keys are compared only where that evidence is missing or in doubt.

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
        // A restore restarts the Raft term, and a stopped standby may have found a difference anywhere.
        let isInDoubt = header.raftTerm < record.sourceTerm || record.phase == .stopped
        guard try !isSameLastChange(in: source) || isInDoubt else { return }
        comparison.restart()
        while let pause = comparison.pauseMilliseconds {
            try self.pause(milliseconds: pause)
            guard try comparison.comparePage(with: source) else { throw .overtaken }
        }
    }

    /// Compares the keys of the last changes; returns whether that included the change that made the last revision.
    private func isSameLastChange(in source: SourceClient) throws(StandbyFailure) -> Bool {
        let (changes, compacted) = try read { (keys, view) throws(StorageError) in
            (try keys.lastChanges(count: Self.provingChanges), view.compacted)
        }
        var isSame = false
        for (key, record) in changes {
            func compare(at revision: Int64) throws(StandbyFailure) -> Bool {
                try KeyPage(from: Bytes(key), before: Bytes(key + [0]), at: revision, of: self)
                    .compare(with: source)
            }
            guard try compare(at: revision) else { throw .overtaken }
            guard record.revision.main == revision, !isSame else { continue }
            // A missing key shows a deletion only if the key existed before.
            isSame = record.isLive
            if !isSame, revision > compacted { isSame = try compare(at: revision - 1) }
        }
        return isSame
    }
}
