// VotePlan.swift: the next change that moves a vote from an unfit or badly placed member to a spare.
// Belongs here: the rules, as a pure function. Never here: their inputs (VoteManager.swift), growth and removal
// (DesiredMembership.swift).
// Source: AutomaticMembership.md, "Spares".
//
// The fit voters must remain a quorum without the newcomer, which may fail at any step. A promotion raises the quorum
// of an odd number of voters, so a failed voter and its spare trade their roles in one joint change. Other moves wait
// until all voters are fit. They are a promotion and then a demotion, which shrinks the quorum again: an even number
// tells any leader to demote its least useful voter.

internal import Raft
internal import Storage

#if SIMULATION
    internal import Etcd
#endif

struct VotePlan {
    enum Fitness {
        /// Fit for long enough to be trusted with another member's vote, and caught up.
        case stable
        /// Neither of the others, as during a restart.
        case unsettled
        /// Unfit for the replacement timeout.
        case failed
    }

    struct Member {
        let id: MemberID
        var role: MemberRow.Role
        var fitness = Fitness.stable
        var neverVotes = false
        var domain = ""
        var priority: Int32 = 0
        /// The last entry that it is known to have on disk.
        var persisted = LogIndex.zero
    }

    struct Step: Equatable {
        let member: MemberID
        let role: MemberRow.Role
        let reason: String
        /// The failed voter that becomes a learner in the same, joint change.
        var replaced: MemberID?
    }

    /// In the order of their names; among equals, the last gives up its vote.
    var members: [Member]
    var leader: MemberID
    /// If false, only the votes of members that must not have one are moved.
    var isEnabled = true
    /// Whether the voters have been the same for the replacement timeout.
    var isSettled = false
    /// Whether a learner is about to be promoted, so that the cluster grows to the next odd number.
    var isGrowing = false

    private var voters: [Member] { members.filter { $0.role == .voter } }

    /// The stable learner whose domain has the fewest voters.
    private var spare: Member? {
        members.filter { $0.role == .learner && $0.fitness == .stable && !$0.neverVotes }
            .min { crowding($0) < crowding($1) }
    }

    var next: Step? {
        #if SIMULATION
            if ServerBug.spareIgnored.isPlanted { return nil }
            if ServerBug.demotionFirst.isPlanted, spare != nil, let unwanted {
                return Step(member: unwanted.id, role: .learner, reason: "")
            }
        #endif
        // A member that was added as a voter reserves a vote, which it gives up if it cannot use it.
        for member in members where member.role == .joining {
            if member.neverVotes || hasFailed(member) && spare != nil { return demoting(member) }
            if member.fitness != .failed, isEnabled { return nil }
        }
        return voters.count.isMultiple(of: 2) ? demotion : promotion
    }

    private func hasFailed(_ member: Member) -> Bool { isEnabled && member.fitness == .failed }

    /// The failed voter that is furthest behind; the quorum may need another that is unfit, but still persists entries.
    private var failed: Member? {
        // One of two voters has the only second copy of the newest writes.
        voters.filter { hasFailed($0) && voters.count > 2 }.min { $0.persisted < $1.persisted }
    }

    /// A voter that should lose its vote; a failed one first, because only its demotion raises the tolerance.
    private var unwanted: Member? {
        let barred = voters.filter(\.neverVotes)
        return failed ?? barred.first { $0.id != leader } ?? barred.first
    }

    private var promotion: Step? {
        guard let spare else { return nil }
        if failed != nil || unwanted != nil && areVotersStable {
            return Step(
                member: spare.id, role: .voter, reason: "it replaces another voter",
                replaced: failed?.id)
        }
        guard mayRearrange, voters.contains(where: { crowding($0) > crowding(spare) + 1 }) else {
            return nil
        }
        return Step(member: spare.id, role: .voter, reason: "its failure domain has fewer voters")
    }

    private var demotion: Step? {
        if let unwanted { return demoting(unwanted) }
        guard mayRearrange, voters.count > 2, spare == nil,
            let least = voters.reversed().filter({ $0.id != leader }).min(by: {
                (-crowding($0), $0.priority) < (-crowding($1), $1.priority)
            })
        else { return nil }
        if crowding(least) < voters.count, 2 * crowding(least) >= voters.count {
            return Step(
                member: least.id, role: .learner, reason: "its failure domain has too many voters")
        }
        guard isSettled else { return nil }
        return Step(member: least.id, role: .learner, reason: "the number of voters is even")
    }

    private func demoting(_ member: Member) -> Step {
        let reason = member.neverVotes ? "it must never vote" : "it has been unfit for too long"
        return Step(member: member.id, role: .learner, reason: reason)
    }

    /// Healthy members trade votes only while no voter is in doubt.
    private var mayRearrange: Bool { isEnabled && !isGrowing && areVotersStable }

    private var areVotersStable: Bool { voters.allSatisfy { $0.fitness == .stable } }

    /// The number of working voters in a member's domain; 0 for all until every stable member names its domain.
    private func crowding(_ member: Member) -> Int {
        #if SIMULATION
            if ServerBug.domainsIgnored.isPlanted { return 0 }
        #endif
        let isIncomplete = members.contains {
            $0.fitness == .stable && !$0.neverVotes && $0.domain.isEmpty
        }
        guard !isIncomplete else { return 0 }
        return members.count {
            $0.role == .voter && $0.domain == member.domain && $0.fitness != .failed
        }
    }
}
