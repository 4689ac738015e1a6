// ReplicaRole.swift: a member's role in its cluster, follower or leader.
// Belongs here: the two roles and the state of each. Never here: leader election (Raft).

/// What a member does, with what it needs for that alone.
enum ReplicaRole {
    case follower(FollowerState)
    case leader(Leadership)

    /// The leadership of this member; nil while it follows.
    var leadership: Leadership? {
        get {
            guard case .leader(let leadership) = self else { return nil }
            return leadership
        }
        // Moved out of the enum meanwhile: else each change would copy what is changed.
        _modify {
            var own = leadership
            if own != nil { self = .follower(FollowerState()) }
            defer { if let own { self = .leader(own) } }
            yield &own
        }
    }

    /// What this member knows as a follower; nil while it leads.
    var followerState: FollowerState? {
        get {
            guard case .follower(let followerState) = self else { return nil }
            return followerState
        }
        // Two numbers: copied sooner than moved. Nil comes back from each change that found a leader.
        set { if let newValue { self = .follower(newValue) } }
    }
}
