// Resynchronization.swift: decides whether a standby that the source's compaction has overtaken may copy it again.
// Belongs here: the backup and the checks before that. Never here: the copy (SnapshotCopy.swift).
// Source: StandbyReplication.md, "Resynchronization". No check can prove that the source was not restored, which is why
// the present data must be backed up first.

internal import Etcd
internal import Member
internal import Offline
internal import Storage

extension StandbyStore {
    private static let backupWaitMilliseconds: UInt64 = 300_000
    /// A plausible jump is a base and a rate of writes, up to a tenth of the bump that etcd advises for a restore.
    private static let jump: (base: Int64, perSecond: Int64, max: Int64) = (
        100_000, 10_000, 100_000_000
    )

    /// Whether an automatic copy has discarded the earlier data, and has not finished.
    var isResynchronizing: Bool { record.phase == .copying && !record.gapBackup.isEmpty }

    /// The last revision of the data that is being replaced.
    private var position: Int64 { isResynchronizing ? record.gapStart : revision }

    private func unprovable(_ reason: String) -> StandbyFailure {
        let text =
            "the source has compacted revision \(position), which is the standby's last, and \(reason)"
        guard isResynchronizing else { return .diverged(text) }
        return .blocked(
            "\(text). The standby's earlier data is in \(record.gapBackup). If the source is right, run "
                + "\"martlet resync --replace\"")
    }

    /// Makes the checks that need no snapshot.
    func checkOvertaking(by header: ResponseHeader) throws(StandbyFailure) {
        guard header.clusterID == record.sourceClusterID else {
            throw unprovable("the standby was not following that cluster")
        }
        let seconds = max(0, host.second - max(record.comparedSecond, record.usersSecond))
        // The interrupted copy has overwritten those times.
        let jumpMax =
            isResynchronizing
            ? Self.jump.max : min(Self.jump.base + Self.jump.perSecond * seconds, Self.jump.max)
        guard header.revision - position <= jumpMax else {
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
        let number = task?.number
        let reason =
            "the source has compacted revision \(revision), and the standby waits for its backup of that; "
            + "the log has any failure of a backup"
        repeat {
            switch host.backUp(revision: revision) {
            case .done(let name): return name
            case .pending:
                if progress.failure != reason { progress.failure = reason }
                try pause(milliseconds: 100)
            case .notConfigured:
                throw unprovable(
                    "the standby had no backups then: restart it with backups, and run \"martlet resync\""
                )
            }
        } while host.now < deadline && task?.number == number
            && (task == nil || task?.request.action == .resume)
        // Another endpoint would not help.
        if let task, task.number == number { try apply(task.refused(reason)) }
        throw .failed(reason)
    }

    /// Checks that each key that the source created up to the standby's revision is one that the standby knows.
    func checkAncestry(of snapshot: SourceSnapshot) throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.ancestryUnchecked.isPlanted { return }
        #endif
        // By the hashes of their keys. An unfinished compaction leaves older rows, which a later row then excuses.
        var misfits: [Int: Int64] = [:]
        try forEachChange(in: snapshot) { (change) throws(StandbyFailure) in
            // The keys to compare with are gone, but a bump shows only once all changes were read.
            guard !isResynchronizing else { return }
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
        guard snapshot.bumpedRevision <= position else {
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
        let theirs = WireKeyValue(key: change.key, record: change.record, value: change.value)
        return try read { (keys, _) throws(StorageError) in
            let ours = try change.key.withUnsafeBytes { (key) throws(StorageError) in
                try keys.record(of: key)
            }
            guard let ours, ours.isLive, ours.createRevision == theirs.createRevision else {
                return false
            }
            guard theirs.modRevision <= revision else { return ours.version < theirs.version }
            return try keys.withChange(at: ours.revision) { _, record, value in
                WireKeyValue(key: change.key, record: record, value: Bytes(Array(value))) == theirs
            } ?? false
        }
    }
}
