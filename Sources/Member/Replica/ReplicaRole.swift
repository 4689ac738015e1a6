// ReplicaRole.swift: a member's role in its cluster, follower or leader.
// Belongs here: the two roles and the state of each. Never here: leader election (Raft).

enum ReplicaRole {
    case follower(FollowerState)
    case leader(Leadership)

    /// The leader's state; nil on a follower.
    var leadership: Leadership? {
        get {
            guard case .leader(let leadership) = self else { return nil }
            return leadership
        }
        // Move the value out of the enum during the mutation, to avoid copy-on-write.
        _modify {
            var own = leadership
            if own != nil { self = .follower(FollowerState()) }
            defer { if let own { self = .leader(own) } }
            yield &own
        }
    }

    /// The follower's state; nil on a leader.
    var followerState: FollowerState? {
        get {
            guard case .follower(let followerState) = self else { return nil }
            return followerState
        }
        // Unlike `leadership`, this is small enough to copy. Ignore nil, which `followerState?.x` sets on a leader.
        set { if let newValue { self = .follower(newValue) } }
    }
}
