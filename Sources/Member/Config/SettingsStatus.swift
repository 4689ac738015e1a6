// SettingsStatus.swift: the cluster settings that a member has read from its database, for any thread.
// Belongs here: publishing them. Never here: reading the record (ConfigKeeper.swift).
// They lag behind the database briefly. The leader does not depend on them: its executor reads the record itself.

package import Etcd
internal import Synchronization

package final class SettingsStatus: Sendable {
    /// Negative if the flag decides.
    private let atomicQuota = Atomic<Int64>(-1)
    private let atomicRequiresKey = Atomic<Bool>(false)
    private let atomicListsKeys = Atomic<Bool>(false)
    private let lockedCompaction = Mutex<AutoCompaction?>(nil)
    private let lockedLocation = Mutex("")

    package func follow(_ record: ConfigRecord, archiveLocation: String) {
        atomicQuota.store(record.values[.quota]?.number ?? -1, ordering: .relaxed)
        atomicRequiresKey.store(record.requiresKey, ordering: .relaxed)
        lockedCompaction.withLock { $0 = record.autoCompaction }
        lockedLocation.withLock { $0 = archiveLocation }
    }

    /// The store's quota; nil for none.
    package func quotaBytes(or flag: Int64?) -> Int64? {
        let bytes = atomicQuota.load(ordering: .relaxed)
        return bytes < 0 ? flag : bytes == 0 ? nil : bytes
    }

    /// Nil if the flags decide.
    package var autoCompaction: AutoCompaction? { lockedCompaction.withLock { $0 } }

    /// Empty without continuous backup.
    package var archiveLocation: String { lockedLocation.withLock { $0 } }

    /// Whether a managed CA admits keys by list, which a member of an older release would not do.
    package var listsKeys: Bool {
        get { atomicListsKeys.load(ordering: .relaxed) }
        set { atomicListsKeys.store(newValue, ordering: .relaxed) }
    }

    /// Whether no member may write plain backups.
    var requiresKey: Bool { atomicRequiresKey.load(ordering: .relaxed) }
}
