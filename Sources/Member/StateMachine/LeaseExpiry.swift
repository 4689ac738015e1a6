// LeaseExpiry.swift: what went when the time of a lease was over, for whoever asks who deleted a key.
// Belongs here: what is told of it. Never here: ending leases (Executor+Lease.swift), the line (AuditRecord.swift).

package import Etcd

/// Keys that the leader deleted in one revision because the time of their lease was over.
package struct LeaseExpiry {
    package let lease: Int64
    /// That of the deletions; the store's if the lease had no keys.
    package let revision: Int64
    /// The first `keysMax` of the keys, in their order.
    package let keys: [Bytes]
    /// How many keys there were.
    package let keyCount: Int

    /// Keys that are told one by one.
    static let keysMax = 32
}
