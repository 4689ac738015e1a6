// Resynchronization.swift: decides whether a standby that the source's compaction has overtaken may copy it again.
// Belongs here: the backup and the checks before that. Never here: the copy (SnapshotCopy.swift).
// Source: StandbyReplication.md, "Resynchronization". No check can prove that the source was not restored, which is why
// the present data must be backed up first.

internal import Etcd
internal import Member
internal import Offline
internal import Storage

extension StandbyStore {
    private static let backupWaitMilliseconds: UInt64 = 10_000
    /// A plausible jump is a base and a rate of writes, up to a tenth of the bump that etcd advises for a restore.
    private static let jump: (base: Int64, perSecond: Int64, max: Int64) = (
        100_000, 10_000, 100_000_000
    )

    private func unprovable(_ reason: String) -> StandbyFailure {
        .diverged(
            "the source has compacted revision \(revision), which is the standby's last, and \(reason)"
        )
    }

    /// Makes the checks that need no snapshot.
    func checkOvertaking(by header: ResponseHeader) throws(StandbyFailure) {
        guard header.clusterID == record.sourceClusterID else {
            throw unprovable("it is another cluster than the standby has followed")
        }
        let seconds = max(0, host.second - max(record.comparedSecond, record.usersSecond))
        let jumpMax = min(Self.jump.base + Self.jump.perSecond * seconds, Self.jump.max)
        guard header.revision - revision <= jumpMax else {
            throw unprovable("has jumped to revision \(header.revision): it was restored")
        }
        guard header.raftTerm >= record.sourceTerm else {
            throw unprovable("its Raft term has fallen: it was restored")
        }
    }

    /// Waits for a backup of the present state, and returns its name.
    func awaitBackup() throws(StandbyFailure) -> String {
        #if SIMULATION
            if StandbyBug.replacedWithoutBackup.isPlanted { return "" }
        #endif
        let deadline = host.now.advanced(milliseconds: Self.backupWaitMilliseconds)
        repeat {
            switch host.backUp(revision: revision) {
            case .done(let name): return name
            case .pending: try pause(milliseconds: 100)
            case .notConfigured:
                throw unprovable(
                    "the standby resynchronizes automatically only if it makes backups")
            }
        } while host.now < deadline
        throw .failed(
            "the source has compacted revision \(revision); the standby resynchronizes once that is backed up"
        )
    }

    /// Checks that each key that the source created up to the standby's revision is one that the standby knows.
    func checkAncestry(of snapshot: SourceSnapshot) throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.ancestryUnchecked.isPlanted { return }
        #endif
        // By the hashes of their keys. An unfinished compaction leaves older rows, which a later row then excuses.
        var misfits: [Int: Int64] = [:]
        try forEachChange(in: snapshot) { (change) throws(StandbyFailure) in
            let main = change.record.revision.main
            guard change.record.isLive else {
                if main <= revision { misfits[change.key.hashValue] = nil }
                return
            }
            guard change.record.createRevision <= revision else { return }
            let isFitting = try fits(change)
            guard isFitting || main <= revision else { throw misfit(at: main) }
            if main <= revision { misfits[change.key.hashValue] = isFitting ? nil : main }
        }
        if let main = misfits.values.min() { throw misfit(at: main) }
        guard snapshot.bumpedRevision <= revision else {
            throw unprovable("it was restored with a bump to revision \(snapshot.bumpedRevision)")
        }
        guard try spooling(snapshot.users).revision >= record.authRevision else {
            throw unprovable("it has older users than the standby: it was restored")
        }
    }

    private func misfit(at main: Int64) -> StandbyFailure {
        unprovable(
            "its change at revision \(main) does not fit the standby's keys: it was restored or emptied"
        )
    }

    /// Whether a put is the standby's own version of its key, or can be a later one.
    private func fits(_ change: SourceChange) throws(StandbyFailure) -> Bool {
        let theirs = WireKeyValue(change.key, change.record, value: change.value)
        return try read { (keys, _) throws(StorageError) in
            let ours = try change.key.withUnsafeBytes { (key) throws(StorageError) in
                try keys.record(of: key)
            }
            guard let ours, ours.isLive, ours.createRevision == theirs.createRevision else {
                return false
            }
            guard theirs.modRevision <= revision else { return ours.version < theirs.version }
            return try keys.withChange(at: ours.revision) { _, record, value in
                WireKeyValue(change.key, record, value: Bytes(Array(value))) == theirs
            } ?? false
        }
    }
}
