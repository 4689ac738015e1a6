// LeavingStep.swift: what `martlet leave --if-beyond` does next.
// Belongs here: the decision. Never here: requests (MembersCommand.swift), surplus members (DesiredMembership.swift).

package import Etcd
internal import Storage

/// The next step of a member that is about to stop and has told the cluster its StatefulSet's replica count.
package enum LeavingStep: Equatable, Sendable {
    /// Nothing to do: the member stays in the cluster, or has already been removed.
    case done
    /// The member stays: not all members are pods of the StatefulSet, so its replica count is not the cluster size.
    case stays(String)
    /// The cluster has not adopted the replica count yet.
    case wait(String)
    /// The member is in excess of the desired size, and the cluster removes it once that is safe.
    case leaving

    /// - Parameter request: the request that carried the replica count to the cluster.
    package init(
        _ response: DeclareMembersResponse, to request: DeclareMembersRequest, of name: String
    ) {
        guard !response.surplus.contains(name) else {
            self = .leaving
            return
        }
        guard !request.statefulSet.isEmpty, response.members.contains(where: { $0.name == name }),
            response.count != request.count
        else {
            self = .done
            return
        }
        let membership = DesiredMembership(
            members: response.members.map(MemberRow.init), declared: .anyNumber)
        // The cluster ignored the count. Either not all members are pods of the StatefulSet, or the stored count has a
        // later version, as after Kubernetes is restored from a backup. In the second case the leader will read the
        // count from Kubernetes.
        self =
            membership.matches(statefulSet: request.statefulSet)
            ? .wait("the leader has not read the replica count yet")
            : .stays("not all members are named as pods of \(request.statefulSet)")
    }
}
