// ScalePlan.swift: predicts which members a new cluster size removes, and the resulting fault tolerance.
// Belongs here: the prediction. Never here: sending requests (ScaleCommand.swift), the leader's own rule for healthy
// members (DesiredMembership.swift).

internal import Member
internal import Storage

struct ScalePlan {
    /// Surplus members that are down, which the command removes before the leader picks any by name.
    let dead: [MemberRow]
    /// The members that the leader removes afterward, in order.
    let surplus: [MemberRow]
    /// Members that stay although they are down.
    let stayingDown: [MemberRow]
    /// How many of the remaining voters may fail; negative if the working voters are not a quorum.
    let tolerance: Int

    /// - Parameter count: the desired size; 0 for no limit.
    init(members: [MemberRow], down: [UInt64], count: Int) {
        func surplusMembers(_ members: [MemberRow], keeping count: Int) -> [MemberRow] {
            count == 0
                ? members
                : DesiredMembership(members: members, declared: DeclaredMembers(count: count))
                    .surplus
        }
        let excess = count == 0 ? 0 : max(0, members.count - count)
        let allDown = members.filter { down.contains($0.id) }
        let dead = surplusMembers(allDown, keeping: max(0, allDown.count - excess))
        let rest = members.filter { !dead.contains($0) }
        let surplus = excess == 0 ? [] : surplusMembers(rest, keeping: count)
        let staying = rest.filter { !surplus.contains($0) }
        let voters = staying.filter { !$0.isLearner }
        let learners = staying.filter(\.isLearner)
        // Live learners and members yet to join are promoted, except for one that would make the voter count even.
        let candidates = learners.count { !down.contains($0.id) } + max(0, count - members.count)
        let promoted = max(0, candidates - ((voters.count + candidates).isMultiple(of: 2) ? 1 : 0))
        let working = voters.count { !down.contains($0.id) } + promoted
        self.dead = dead
        self.surplus = surplus
        stayingDown = staying.filter { down.contains($0.id) }
        tolerance = working - ((voters.count + promoted) / 2 + 1)
    }
}
