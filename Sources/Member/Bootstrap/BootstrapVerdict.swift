// BootstrapVerdict.swift: whether an initial member without data may vote, given the other initial members' responses.
// Belongs here: what a response means, and which responses suffice. Never here: sending the requests
// (InitialMemberCheck.swift), responding (PeerDirectory.swift).

package import Etcd
internal import Raft

/// What another initial member's response means for a member without data.
package enum BootstrapVerdict: Equatable {
    /// The peer did not respond, or belongs to another cluster.
    case none
    /// The peer is bootstrapping the same cluster.
    case agrees
    /// The peer restarted during the bootstrap, and cannot tell whether the bootstrap completed.
    case undecided
    /// The peer runs the cluster but is not an established leader, so it may not know that this member took part.
    case running
    /// The peer is the leader, and has never seen this member.
    case admits
    /// The peer refuses this member, whose ID was removed.
    case removed
    /// The peer refuses this member, which has participated before and so must have lost its data.
    case alreadyParticipated

    package init(_ response: BootstrapResponse, to own: Identity) {
        let hasPublished = response.members.contains {
            $0.id == own.member.rawValue && !$0.clientURLs.isEmpty
        }
        if response.isRemoved {
            self = .removed
        } else if hasPublished || response.hasParticipated {
            // Checked before the cluster ID, because a restored cluster has a different ID.
            self = .alreadyParticipated
        } else if response.clusterID != own.clusterID {
            self = .none
        } else if response.isBootstrapping {
            self = response.isUndecided ? .undecided : .agrees
        } else {
            self = response.mayBeStale ? .running : .admits
        }
    }

    /// Whether an initial member without data may vote, given the verdicts of the other initial members.
    ///
    /// The danger is a member that took part earlier and then lost its disk: it would vote without the entries that it
    /// acknowledged. So if any peer runs the cluster, only the leader can admit this member. Otherwise a quorum that
    /// includes this member must be bootstrapping, or all peers must respond.
    ///
    /// The caller must have tried to probe every peer. Until this member's client URLs are in the member table, its
    /// participation is known only to the peers that it voted for, followed or led.
    ///
    /// Undecided peers count only if all peers respond, because an unresponsive peer may have committed entries with
    /// this member before this member lost its disk. A running peer that is not the leader cannot rule that out either.
    /// A leader can: it has a quorum without this member, and that quorum has every committed entry.
    ///
    /// - Parameters:
    ///   - verdicts: one for each other initial member; none may be a refusal.
    ///   - needsAll: whether all peers must respond, even if a quorum is bootstrapping; the leader can still admit.
    package static func allowsVoting(_ verdicts: [BootstrapVerdict], needsAll: Bool = false) -> Bool
    {
        if verdicts.contains(.admits) { return true }
        if verdicts.contains(.running) { return false }
        guard !needsAll else { return !verdicts.contains(.none) }
        let agreeing = verdicts.count { $0 == .agrees }
        return agreeing >= (verdicts.count + 1) / 2 || !verdicts.contains(.none)
    }
}
