// ServiceState.swift: whether a member can serve, and why not.
// Belongs here: the states and what each allows. Never here: detecting them (HealthMonitor.swift).
// Readiness, the client ports, the choice of leaders and voters, and `martlet status` all derive from this state.

/// A member's most severe problem; the raw values appear in reports and in JSON.
package enum ServiceState: String, Sendable {
    case healthy

    // The member serves its clients, but the cluster cannot rely on its disk.
    case slowDisk = "slow-disk"
    case diskFull = "disk-full"

    // The member cannot serve.
    /// Its disk is full, and it is about to refuse the entries that the others go on committing.
    case outOfSpace = "out-of-space"
    /// A disk write has waited for a request's timeout, and the member has stopped applying entries promptly.
    case diskStalled = "disk-stalled"
    case corrupt
    case lagging
    /// The host keeps denying it CPU time.
    case starved
    case noLeader = "no-leader"
    /// There is a leader, but no quorum persists its entries.
    case noCommits = "no-commits"
    case cannotRelay = "cannot-forward"
    case hung

    package var serves: Bool { self == .healthy || self == .slowDisk || self == .diskFull }

    /// Whether the member counts toward the failures that its cluster survives.
    package var isFitToVote: Bool { self == .healthy || self == .cannotRelay }

    /// The state as a predicate, to follow a member's name.
    package var text: String {
        switch self {
        case .healthy: "is healthy"
        case .slowDisk: "is waiting for its disk"
        case .diskFull: "has a full disk"
        case .outOfSpace: "has a full disk, and no space left for new writes"
        case .diskStalled: "cannot write, because a disk write has stalled"
        case .corrupt: "has a corrupt database"
        case .lagging: "has not caught up"
        case .starved: "hardly gets any CPU time"
        case .noLeader: "follows no leader"
        case .noCommits: "waits for a quorum to persist writes"
        case .cannotRelay: "cannot forward to its source"
        case .hung: "has an unresponsive thread"
        }
    }
}

/// The replica's last assessment of its member.
package struct MemberHealth: Equatable, Sendable {
    package var state = ServiceState.healthy
    /// Whether the member closes client connections, so that its clients use another.
    package var turnsClientsAway = false

    /// Why the member is not ready; nil if it is.
    package var unreadiness: String? { state.serves ? nil : state.text }
}
