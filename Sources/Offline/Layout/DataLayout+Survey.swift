// DataLayout+Survey.swift: inspects a data directory before a start, without changing it.
// Belongs here: deriving `StartFacts`. Never here: the decision (Member/Start), messages (StartRefusal+Text.swift).

package import Member
internal import Storage

extension DataLayout {
    /// Classifies Martlet's and etcd's files.
    ///
    /// - Parameters:
    ///   - logFolder: the log directory given by `--wal-dir`; nil for the data directory.
    ///   - isLocked: whether this process already holds the locks of the store.
    /// - Throws: if another process uses the directory, or the store and its log in `--wal-dir` do not belong together.
    package func survey(
        etcd: EtcdFiles, logFolder: String?, isLocked: Bool = false
    ) throws(CommandError) -> (store: StoreFinding, etcd: EtcdFinding) {
        if isUnmounted { return (.unmounted, .none) }
        try checkMemberIsNotFile()
        if hasOldStore, hasNewStore { return (.duplicate, .none) }
        var (store, origin) = try storeState(logFolder: logFolder, isLocked: isLocked)
        let isStore = store == .member || store == .superseded
        var etcdState = try etcd.state(besideStore: isStore)
        if isStore, etcdState == .complete, let origin,
            try origin.outline.hasSameEnd(etcd.open().outline)
        {
            etcdState = .migrated
        }
        // Layout 1 did not mark the database that a migration was still building.
        if store == .identityMissing, hasOldStore {
            let names = try withDiskErrors(of: root) { () throws(DiskError) in
                try Paths.names(in: "\(root)/log")
            }
            let isImage = etcdState == .complete && !names.contains(where: LogStore.isSegment)
            if origin != nil || isImage { store = .migrating }
        }
        if store == .none, !hasStore { store = try formerStoreFinding(etcd, etcdState) }
        return (store, etcdState)
    }

    private func storeState(logFolder: String?, isLocked: Bool) throws(CommandError) -> (
        StoreFinding, MigrationState?
    ) {
        try withStorageErrors(in: folder) { () throws(StorageError) in
            let directory: DataDirectory
            do throws(StorageError) {
                directory = try DataDirectory(
                    path: folder, logFolder: logFolder, disk: OverlayDisk(takesLocks: !isLocked))
            } catch .unfinished {
                return (.unfinished, nil)
            }
            return (try directory.state(), try MigrationFiles(directory).state())
        }
    }

    private func checkMemberIsNotFile() throws(CommandError) {
        guard InputFile.isFile(member),
            try !withDiskErrors(of: root, { () throws(DiskError) in try hasMigrationNote() })
        else { return }
        throw .refused("\(member) is a file, but must be the member's directory: move it away")
    }

    /// Looks for traces of an earlier store in a directory that has none now.
    private func formerStoreFinding(_ etcd: EtcdFiles, _ etcdState: EtcdFinding)
        throws(CommandError)
        -> StoreFinding
    {
        try withDiskErrors(of: root) { () throws(DiskError) in
            let names = try Paths.names(in: newFolder)
            // NEW marks an unfinished first start. Its `snap` guard file does not show that a store was lost.
            guard !names.contains("NEW") else { return .none }
            guard !InputFile.isDirectory(etcd.snap) else { return .none }
            if try etcd.keptFolder() != nil || InputFile.isFile(etcd.snap) { return .deleted }
            // A layout marker without the guard means that `member` was deleted, the usual way to reset etcd. But if
            // etcd's WAL is still there, the store counts as lost: that WAL dates from before the migration.
            guard !marker.isCurrent else { return etcdState == .complete ? .deleted : .none }
            if try hasMigrationNote() || InputFile.isDirectory(etcd.oldKeptFolder) {
                return .deleted
            }
            let hasDatabase = Paths.status(ofFile: "\(root)/db")?.byteCount ?? 0 > 0
            return etcdState == .none && (hasDatabase || marker == .unknown)
                ? .identityMissing : .none
        }
    }
}
