// ScalePlan.swift: which members a new cluster size removes, and what the rest tolerates.
// Belongs here: that forecast. Never here: asking and removing (ScaleCommand.swift), the leader's own rule for healthy
// members (DesiredMembership.swift).

internal import Member
internal import Storage

/// The effect of `martlet scale`.
struct ScalePlan {
    /// Surplus members that are down, which the command removes before the leader picks any by name.
    let dead: [MemberRow]
    /// Those that the leader removes afterward, in that order.
    let surplus: [MemberRow]
    /// Members that stay although they are down.
    let stayingDown: [MemberRow]
    /// How many of the remaining voters may fail; negative if they are no quorum.
    let tolerance: Int

    /// - Parameter count: the desired size; 0 for any.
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
        let (voters, learners) = (staying.filter { !$0.isLearner }, staying.filter(\.isLearner))
        // Learners that are up, and members that are yet to join, are promoted as far as that makes an odd number.
        let candidates = learners.count { !down.contains($0.id) } + max(0, count - members.count)
        let promoted = max(0, candidates - ((voters.count + candidates).isMultiple(of: 2) ? 1 : 0))
        let working = voters.count { !down.contains($0.id) } + promoted
        (self.dead, self.surplus) = (dead, surplus)
        stayingDown = staying.filter { down.contains($0.id) }
        tolerance = working - ((voters.count + promoted) / 2 + 1)
    }
}
