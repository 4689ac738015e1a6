// LeaseExpiry.swift: the keys that a lease's expiry deleted, for the audit log.
// Belongs here: the reported data. Never here: expiring leases (Executor+Lease.swift), log format (AuditRecord.swift).

package import Etcd

/// The keys that the leader deleted in one revision because their lease expired.
package struct LeaseExpiry {
    package let lease: Int64
    /// The revision of the deletions; the store's current revision if the lease had no keys.
    package let revision: Int64
    /// The first `keysMax` deleted keys, in key order.
    package let keys: [Bytes]
    /// The total number of deleted keys.
    package let keyCount: Int

    static let keysMax = 32
}
