// LeavingStep.swift: what `martlet leave --if-beyond` does next.
// Belongs here: the decision. Never here: requests (MembersCommand.swift), surplus members (DesiredMembership.swift).

package import Etcd
internal import Storage

/// The next step of a member that is about to stop, given the cluster's response to the declared replica count.
package enum LeavingStep: Equatable, Sendable {
    /// Nothing to do: the member stays in the cluster, or has already been removed.
    case done
    /// The member stays, because the replica count is of a StatefulSet that does not match this cluster.
    case stays(String)
    /// The cluster has not adopted the replica count yet.
    case wait(String)
    /// The member is surplus, and the cluster removes it once that is safe.
    case leaving

    /// - Parameter request: the last declaration that was sent to the cluster.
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
        // The cluster kept a count with a later version, which happens after Kubernetes is restored from a backup.
        self =
            membership.matches(statefulSet: request.statefulSet)
            ? .wait("the leader has not read the replica count yet")
            : .stays("not all members are named as pods of \(request.statefulSet)")
    }
}
