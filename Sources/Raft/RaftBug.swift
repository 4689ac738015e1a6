// RaftBug.swift: bugs that the simulator plants in Raft, to test that its checkers find them; simulation builds only.
// Belongs here: the names of the bugs. Never here: their code, which is at the site of each bug.

#if SIMULATION
    /// A planted bug in Raft.
    package enum RaftBug: String, CaseIterable, Sendable {
        /// An entry of an older term commits by counting copies alone (paper figure 8).
        case oldTermCommit
        /// One voter fewer than a quorum is enough to commit.
        case commitByMinority
        /// One voter fewer than a quorum is enough to be elected.
        case electedByMinority
        /// A leader responds to a read index request without confirming its leadership.
        case readWithoutQuorum
        /// A member votes for several candidates in one term.
        case votesTwice
        /// A member votes without comparing logs (paper section 5.4.1).
        case votesForShorterLog
        /// A follower acknowledges entries before they are durable.
        case acknowledgedBeforeSave
        /// A follower commits entries that are not known to match the leader's log.
        case commitPastMatch
        /// A follower keeps an entry that conflicts with the leader's.
        case conflictKept
        /// A heartbeat carries a commit index beyond the follower's match index.
        case heartbeatCommitsUnproven
        /// A leader keeps using the old quorum after a membership change.
        case quorumOfOldMembers
        /// A candidate becomes leader before its own vote is durable.
        case leadsBeforeOwnVote
        /// Truncated entries still count as durable.
        case durableNotLowered
        /// The vote is omitted from the saved hard state.
        case voteNotSaved
        /// Election timeouts are not randomized.
        case timeoutDrawnOnce
        /// A follower's election timeout is four times too long.
        case standsLate
        /// A follower ignores the loss of its connection to the leader.
        case hintIgnored
        /// A read joins a heartbeat round that began before the read arrived.
        case readJoinsRound
        /// Heartbeat rounds are not told apart, so a response to an earlier round confirms later reads.
        case readContextReused
        /// Learners count toward the quorum.
        case learnerCounts
        /// A membership change begins before the previous one is committed.
        case changeUnderway
        /// A sole voter commits an entry before it is durable (etcd-io/etcd#14370).
        case soleVoterUnsaved

        // Set before a simulated world starts, and read only by that world's single thread.
        nonisolated(unsafe) package static var planted: RaftBug?

        var isPlanted: Bool { Self.planted == self }
    }
#endif
