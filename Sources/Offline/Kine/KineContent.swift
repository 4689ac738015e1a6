// KineContent.swift: keys of an old store, wherever they come from.
// Belongs here: what an importer asks for. Never here: reading (KineRows.swift, MicroK8sBackup.swift).

/// A change of a key, valid as long as the call that passes it.
package struct KineRow {
    var key: UnsafeRawBufferPointer
    /// Empty on a deletion.
    var value: UnsafeRawBufferPointer
    var revision: Int64
    var createRevision: Int64
    /// At least 1; counted from the rows that are left: of those that compaction removed only the one that made the key
    /// counts.
    var version: Int64
    /// In seconds; 0 for a key that stays.
    ///
    /// The old servers give a lease its time to live as its id.
    var timeToLive: Int64
    var isDeleted = false
}

/// The keys of an old store.
package protocol KineContent: AnyObject {
    /// The greatest revision that was given; 0 if the source has none.
    var revision: Int64 { get }
    /// Up to which revision the old server had let go of what was before; 0 for none.
    var compacted: Int64 { get }
    var keyCount: Int { get }
    /// Bytes of the keys and values of now.
    var liveBytes: UInt64 { get }
    /// What can't be read, as far as it has come to light.
    var corruption: KineCorruption { get }
    /// Passes the keys as they are now, in the order of their last changes.
    func forEachKey(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError)
    /// Passes every change that is left, in order.
    func forEachChange(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError)
    /// How many keys have each time to live, in seconds.
    func keyCountsByTTL() throws(CommandError) -> [(seconds: Int64, keyCount: Int64)]
}
