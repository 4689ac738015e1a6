// BootstrapVerdict.swift: whether an initial member without data may vote, given the other initial members' responses.
// Belongs here: what a response means, and which responses suffice. Never here: sending the requests
// (InitialMemberCheck.swift), responding (PeerDirectory.swift).

package import Etcd

/// What another initial member's response means for a member without data.
package enum BootstrapVerdict: Equatable {
    /// Nothing: there is none, or it is of another cluster.
    case none
    /// It founds the cluster too.
    case agrees
    /// It was restarted while the cluster was founded, and can't tell whether that came to an end.
    case undecided
    /// It runs the cluster, but its tables may be older than this member's first vote.
    case running
    /// It leads the cluster, and has never seen this member.
    case admits
    /// It refuses this member, whose id was removed.
    case removed
    /// It refuses this member, which has taken part and so has lost its data.
    case alreadyParticipated

    package init(_ response: BootstrapResponse, to own: Identity) {
        let hasPublished = response.members.contains {
            $0.id == own.memberID && !$0.clientURLs.isEmpty
        }
        if response.isRemoved {
            self = .removed
        } else if hasPublished || response.hasParticipated {
            // Also of a cluster that was restored: its id is another one.
            self = .alreadyParticipated
        } else if response.clusterID != own.clusterID {
            self = .none
        } else if response.isBootstrapping {
            self = response.isUndecided ? .undecided : .agrees
        } else {
            self = response.mayBeStale ? .running : .admits
        }
    }

    /// Whether a founder without data may vote by what the others say.
    ///
    /// A quorum with it founds, or nobody at all knows more. Once there is a cluster only its leader can tell.
    ///
    /// All have been asked by then: before this member has published its client URLs, only those that it voted for,
    /// followed or led know that it took part.
    ///
    /// Those that are undecided count only if all answer: whoever does not may have committed much with this member,
    /// before its disk was lost. So may whoever is missing where some run the cluster and nobody leads. A leader has a
    /// quorum that did without this member, and that has all that was ever committed.
    ///
    /// - Parameters:
    ///   - verdicts: one of each other founder; none refuses.
    ///   - needsAll: whether no founder may be missing until there is a cluster.
    package static func allowsVoting(_ verdicts: [BootstrapVerdict], needsAll: Bool = false) -> Bool {
        if verdicts.contains(.admits) { return true }
        if verdicts.contains(.running) { return false }
        guard !needsAll else { return !verdicts.contains(.none) }
        let agreeing = verdicts.count { $0 == .agrees }
        return agreeing >= (verdicts.count + 1) / 2 || !verdicts.contains(.none)
    }
}
