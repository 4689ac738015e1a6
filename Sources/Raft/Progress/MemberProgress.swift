// MemberProgress.swift: the public view of a member's replication progress.
// Belongs here: the view. Never here: the state behind it (Progress.swift).

/// The replication progress of another member, as seen by the leader.
public struct MemberProgress: Equatable, Sendable {
    /// How entries are sent to the member.
    public enum Mode: Equatable, Sendable {
        /// One append at a time, to find where the logs diverge.
        case probing
        /// Pipelined appends, as many as the in-flight window allows.
        case replicating
        /// Paused while the node's caller loads the entries from disk.
        case loading
        /// The member has been told to fetch a snapshot.
        case snapshot
    }

    /// The last index through which the member's durable log is known to match the leader's.
    public var match: LogIndex

    /// The next entry to be sent.
    public var next: LogIndex

    /// How entries are sent.
    public var mode: Mode

    /// Whether the leader heard from the member within the last one to two election timeouts.
    public var isActive: Bool

    /// Creates a progress value.
    public init(match: LogIndex, next: LogIndex, mode: Mode, isActive: Bool) {
        self.match = match
        self.next = next
        self.mode = mode
        self.isActive = isActive
    }
}

extension Progress {
    var view: MemberProgress {
        let mode: MemberProgress.Mode =
            switch self.mode {
            case .probe: .probing
            case .replicate: .replicating
            case .load: .loading
            case .snapshot: .snapshot
            }
        return MemberProgress(
            match: match, next: next, mode: mode, isActive: isActive || wasActive)
    }
}
