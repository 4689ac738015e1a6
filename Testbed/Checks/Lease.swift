// Lease.swift: one lease of the program, from its grant to its replacement.
// Belongs here: its state. Never here: checking the program (LeaseChecker.swift).

import Etcd
import SimulationShared

final class Lease {
    /// A disruption since which the lease has not been renewed.
    struct Interruption {
        let what: String
        var wasClusterAvailable = false
        /// Whether it affected this lease's renewals, so that the next one shows a recovery.
        var isDirect = true
        let time = Moment.now
    }

    let id: Int64
    let granted = Moment.now
    var ttl: UInt64 = 0
    var renewed = Moment.now
    var renewalCount = 0
    /// When the program last asked for a renewal.
    var requested = Moment.now
    /// The connection of the grant or of the latest renewal.
    var connection: Connection
    /// Whether the program has ever tried to renew the lease.
    var isKeptAlive = false
    /// Whether it has done so, and has shown no sign of stopping.
    var isRenewing = false
    /// The attached keys other than lock keys, with the time of their first put; restored keys are removed.
    var keys: [Bytes: Moment] = [:]
    var lockKeys: Set<Bytes> = []
    /// The number of keys that the program has moved to another lease.
    var restoredCount = 0
    /// Whether it has a key that replaces none of an older lease.
    var hasNewKeys = false
    var interruption: Interruption?
    var revokedByTestbed: Moment?
    /// When the program was notified that the lease no longer exists.
    var notifiedAt: Moment?
    var usesAfterEnd = 0

    init(_ id: Int64, on connection: Connection) {
        self.id = id
        self.connection = connection
    }

    var name: String { "lease \(String(id, radix: 16))" }
    var isPastTTL: Bool { renewed.age > ttl }
    var hasEnded: Bool { notifiedAt != nil || revokedByTestbed != nil }
    var needsReplacement: Bool { notifiedAt != nil && isKeptAlive && !keys.isEmpty }

    /// Since when the program has had a reason to replace the lease.
    var troubledSince: Moment? {
        [interruption?.time, revokedByTestbed, notifiedAt].compactMap { $0 }.min()
    }

    /// The lease's history as sentences for a finding's evidence.
    var history: [String] {
        let verb = renewalCount > 0 ? "renewed" : "was granted"
        return [
            "At \(renewed.text) it \(verb) \(name) for \(durationText(ttl)).",
            interruption.map { "At \($0.time.text) \($0.what)." },
            notifiedAt.map { "At \($0.text) it was told that the lease no longer exists." },
        ].compactMap { $0 }
    }
}
