// LeaseKeyCheck.swift: whether a caller may read every key that hangs on a lease, in steps.
// Belongs here: the walk over these keys. Never here: the list of leases itself (LeaseService.swift).
// Source: Rules.md A8.

package import Etcd
package import Storage

/// A look at the keys of all leases on one reader, inside its transaction.
package final class LeaseKeyCheck {
    private static let keysPerStep = 5_000

    private let access: KeyAccess?
    // Of all leases at once: to ask for each takes long even where they have none.
    private let keys: Statement
    /// Why the caller may not know of the leases; nil if nothing was found against it.
    package private(set) var refusal: EtcdError?

    /// - Parameter access: what the caller may do; nil if calls are not checked.
    package init(reader: KeyReader, access: KeyAccess?) throws(StorageError) {
        self.access = access
        keys = try reader.leasedKeys()
    }

    /// Looks at a bounded number of keys; true when it is decided.
    package func step() throws(StorageError) -> Bool {
        guard let access, !access.isRoot else { return true }
        for _ in 0..<Self.keysPerStep {
            guard try keys.step() else {
                close()
                return true
            }
            do throws(EtcdError) {
                try access.read(KeyBounds(start: Bytes(Array(keys.bytes(0))), end: .single))
            } catch {
                refusal = error
                close()
                return true
            }
        }
        return false
    }

    /// Ends the statement between two steps, of which the next has to follow in the same transaction.
    package func suspend() {
        guard keys.hasRow else { return }
        let (key, lease) = (Array(keys.bytes(0)), keys.integer(1))
        keys.reset()
        keys.bind(1, lease)
        key.withUnsafeBytes { keys.bind(2, copying: $0) }
    }

    /// Frees the statement of a look that is given up.
    package func close() {
        keys.reset()
    }
}
