// KineContent.swift: the interface to the keys of a kine or k8s-dqlite source, whatever its format.
// Belongs here: what the importer needs. Never here: reading (KineRows.swift, MicroK8sBackup.swift).

/// A change to a key; its buffers are valid only during the callback that receives it.
package struct KineRow {
    var key: UnsafeRawBufferPointer
    /// Empty on a deletion.
    var value: UnsafeRawBufferPointer
    var revision: Int64
    var createRevision: Int64
    /// At least 1; counted from the remaining rows, so compacted changes other than the creation are missed.
    var version: Int64
    /// In seconds; 0 for a key that never expires.
    ///
    /// kine and k8s-dqlite also use the TTL as the lease ID.
    var timeToLive: Int64
    var isDeleted = false
}

package protocol KineContent: AnyObject {
    /// The source's latest revision; 0 if it has no revisions.
    var revision: Int64 { get }
    /// The source's compacted revision; 0 if it was never compacted.
    var compacted: Int64 { get }
    var keyCount: Int { get }
    /// The total size of the current keys and values.
    var liveBytes: UInt64 { get }
    /// The corruption found so far.
    var corruption: KineCorruption { get }
    /// Calls `body` for each current key, in order of modification revision.
    func forEachKey(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError)
    /// Calls `body` for each change that the source still has, in revision order.
    func forEachChange(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError)
    func keyCountsByTTL() throws(CommandError) -> [(seconds: Int64, keyCount: Int64)]
}
