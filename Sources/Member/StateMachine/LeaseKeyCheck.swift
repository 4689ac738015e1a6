// LeaseKeyCheck.swift: checks, in steps, whether a caller may read every key that is attached to a lease.
// Belongs here: the scan of these keys. Never here: the list of leases itself (LeaseService.swift).
// Source: Rules.md A8.

package import Etcd
package import Storage

/// A permission check over the keys of all leases, within one reader's transaction.
package final class LeaseKeyCheck {
    private static let keysPerStep = 5_000

    private let access: KeyAccess?
    // One statement for all leases, because a query per lease is slow even for leases without keys.
    private let keys: Statement
    /// Why the caller may not list the leases; nil if no forbidden key was found.
    package private(set) var refusal: EtcdError?

    /// - Parameter access: the caller's permissions; nil if auth is disabled.
    package init(reader: KeyReader, access: KeyAccess?) throws(StorageError) {
        self.access = access
        keys = try reader.leasedKeys()
    }

    /// Checks a bounded number of keys; returns true when the check is complete.
    package func step() throws(StorageError) -> Bool {
        guard let access, !access.isRoot else { return true }
        for _ in 0..<Self.keysPerStep {
            guard try keys.step() else {
                close()
                return true
            }
            do throws(EtcdError) {
                try access.checkRead(KeyBounds(start: Bytes(Array(keys.bytes(0))), end: .single))
            } catch {
                refusal = error
                close()
                return true
            }
        }
        return false
    }

    /// Resets the statement between steps and keeps its position; the next step must run in the same transaction.
    package func suspend() {
        guard keys.hasRow else { return }
        let key = Array(keys.bytes(0))
        let lease = keys.integer(1)
        keys.reset()
        keys.bind(1, lease)
        key.withUnsafeBytes { keys.bind(2, copying: $0) }
    }

    /// Releases the statement when the check is finished or abandoned.
    package func close() {
        keys.reset()
    }
}
