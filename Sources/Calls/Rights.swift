// Rights.swift: what a client's certificate allows in a cluster with a managed CA, besides the rights of its user.
// Belongs here: the levels. Never here: what a method needs (Method+Rights.swift), who has what (KeyPolicy.swift).

internal import Synchronization

/// Each level includes the ones before it.
package enum Rights: Int32, CaseIterable, Comparable, Sendable {
    /// Keys, watches, leases, locks, compaction, the member list and the status.
    case application = 1
    /// Snapshots, hashes, defragmentation, SQL, and the lists of users and roles.
    case snapshots
    /// Users, quota rules, alarms, leadership and standbys; without a managed CA, every client has this level.
    case `operator`
    /// Members, tokens, certificates and the cluster settings.
    case administrator

    package static func < (left: Rights, right: Rights) -> Bool { left.rawValue < right.rawValue }
}

/// The rights of a connection's certificate, which can change while it is open.
package final class ConnectionRights: Sendable {
    private let level: Atomic<Int32>

    package init(_ rights: Rights) { level = Atomic(rights.rawValue) }

    package var current: Rights {
        get { Rights(rawValue: level.load(ordering: .relaxed)) ?? .application }
        set { level.store(newValue.rawValue, ordering: .relaxed) }
    }
}
