// LeavingStep.swift: what `martlet leave --if-beyond` does next.
// Belongs here: the decision. Never here: requests (MembersCommand.swift), surplus members (DesiredMembership.swift).

package import Etcd
internal import Storage

/// What a member that is about to stop does, by what its cluster said of the declared number.
package enum LeavingStep: Equatable, Sendable {
    /// It stays a member, or is none any more.
    case done
    /// The number can't be that of this cluster's members.
    case stays(String)
    /// The cluster does not know the number yet.
    case wait(String)
    /// It is beyond the number: the others let it go once they need it no more.
    case leaving

    /// - Parameter request: what the cluster was told last.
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
        // The cluster has heard a later version: of a Kubernetes that was restored since.
        self =
            membership.matches(statefulSet: request.statefulSet)
            ? .wait("the leader has not read the replica count yet")
            : .stays("not all members are named as pods of \(request.statefulSet)")
    }
}
