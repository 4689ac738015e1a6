// EtcdV2Backfill.swift: imports API v2 keys that an earlier in-place migration left in etcd's files.
// Belongs here: detecting such keys and adding them to the store of a single-node cluster. Never here: reading them
// (EtcdV2Keys.swift), the full migration (MigrationFiles.swift).
// Releases without API v2 support did not migrate these keys.

package import Member
internal import Storage

/// Adds the API v2 keys that an earlier migration skipped.
package struct EtcdV2Backfill {
    private let directory: DataDirectory
    private let logFolder: String
    private let files: MigrationFiles

    /// - Parameter logFolder: etcd's WAL directory; empty for the default location.
    package init(_ directory: DataDirectory, logFolder: String) {
        self.directory = directory
        self.logFolder = logFolder
        files = MigrationFiles(directory)
    }

    /// Adds the keys if the migrated store has no v2 tree yet; returns a message to log, or nil.
    package func add() throws(CommandError) -> String? {
        guard
            try withStorageErrors(
                in: directory.path, { () throws(StorageError) in try files.needsV2Check() })
        else { return nil }
        let store: StoppedStore
        let (hasTree, isSingleNode): (Bool, Bool)
        do throws(CommandError) {
            store = try StoppedStore(directory)
            _ = try store.applyUncommitted()
            (hasTree, isSingleNode) = try store.read { (connection) throws(StorageError) in
                (
                    try KeyReader(connection: connection).tree.exist(),
                    try MemberTable(connection: connection).all().count == 1
                )
            }
        } catch {
            // Not fatal: startup opens the store next, and may repair it from other members.
            return "could not check \(files.keptPath) for API v2 keys: \(error)"
        }
        let outcome: EtcdV2Outcome
        do throws(CommandError) {
            outcome = hasTree ? .imported(keys: 0) : try add(to: store, isSingleNode: isSingleNode)
        } catch {
            guard !isSingleNode else { throw error }
            outcome = .unreadable("\(error)")
        }
        guard case .imported(let keys) = outcome else { return outcome.note }
        guard isSingleNode || keys == 0 else {
            return
                "\(keys) API v2 keys are still in \(files.keptPath) and not in this cluster: \"martlet export "
                + "--v2\" reads them"
        }
        try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try files.markV2Checked()
        }
        return outcome.note
    }

    /// - Parameter isSingleNode: false to only count the keys, as another member's files may be more up to date.
    private func add(to store: StoppedStore, isSingleNode: Bool) throws(CommandError)
        -> EtcdV2Outcome
    {
        let disk = directory.disk
        let content: EtcdV2Content
        do throws(CommandError) {
            let layout = try EtcdDirectory(files.keptPath, logFolder: logFolder, disk: disk)
            content = EtcdV2Content(
                beside: try layout.openStore(), logFolder: layout.logFolder, disk: disk)
        } catch {
            return .unreadable("\(error)")
        }
        guard case .keys = content, isSingleNode else {
            return try content.copy(
                into: ScratchTables(for: files.keptPath, beside: files.keptPath))
        }
        let tables = StoppedTables(store)
        let outcome = try content.copy(into: tables)
        try tables.finish()
        return outcome
    }
}
