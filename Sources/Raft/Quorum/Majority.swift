// Majority.swift: majority decisions of a fixed set of voters.
// Belongs here: counting. Never here: who the voters are (Membership/), acting on a result (RaftNode.swift).
// Source: Raft paper §5.2, §5.3. Invariant: winning a vote or reaching a value takes more than half of the voters.

/// A fixed set of voters that decides by majority.
package struct Majority: Equatable, Sendable {
    package enum VoteResult: Equatable, Sendable {
        case won
        case lost
        case pending
    }

    /// Sorted and without duplicates.
    package let voters: [MemberID]

    package init(voters: [MemberID]) {
        var unique: [MemberID] = []
        for voter in voters.sorted() where unique.last != voter { unique.append(voter) }
        self.voters = unique
    }

    /// The size of a majority; 1 if there are no voters, so that an empty set never decides.
    package var quorum: Int { voters.count / 2 + 1 }

    package func contains(_ member: MemberID) -> Bool { voters.contains(member) }

    /// The highest value that a majority has reached; `ifNoVoters` if there are no voters.
    ///
    /// The quadratic search avoids an allocation, and clusters have few voters.
    package func quorumValue<Value: Comparable>(
        reached: (MemberID) -> Value, ifNoVoters: Value
    ) -> Value {
        var best = ifNoVoters
        for candidate in voters {
            let value = reached(candidate)
            guard value > best else { continue }
            var reachedCount = 0
            for voter in voters where reached(voter) >= value { reachedCount += 1 }
            #if SIMULATION
                if RaftBug.commitByMinority.isPlanted, reachedCount + 1 >= quorum { best = value }
            #endif
            if reachedCount >= quorum { best = value }
        }
        return best
    }

    package func isMet(by condition: (MemberID) -> Bool) -> Bool {
        var count = 0
        for voter in voters where condition(voter) { count += 1 }
        return count >= quorum
    }

    /// Tallies a vote; `vote` returns nil for a voter that has not responded yet.
    package func result(of vote: (MemberID) -> Bool?) -> VoteResult {
        var granted = 0
        var missing = 0
        for voter in voters {
            switch vote(voter) {
            case true: granted += 1
            case false: break
            case nil: missing += 1
            }
        }
        #if SIMULATION
            if RaftBug.electedByMinority.isPlanted, granted + 1 >= quorum { return .won }
        #endif
        if granted >= quorum { return .won }
        return granted + missing >= quorum ? .pending : .lost
    }
}
