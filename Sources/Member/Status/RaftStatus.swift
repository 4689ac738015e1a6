// RaftStatus.swift: this member's role and log position, for other threads.
// Belongs here: copies of the state of Raft. Never here: the applied state (PublishedStatus.swift).

package import Etcd
package import Raft
internal import Synchronization

/// This member's place in the cluster; written by `Replica`.
package final class RaftStatus: Sendable {
    private let atomicTerm = Atomic<UInt64>(0)
    private let atomicLeader = Atomic<UInt64>(0)
    private let atomicLeaderLost = Atomic<UInt64>(0)
    private let atomicLeaderCount = Atomic<Int>(0)
    private let atomicLastTerm = Atomic<UInt64>(0)
    private let atomicLastIndex = Atomic<UInt64>(0)
    private let atomicCommitted = Atomic<UInt64>(0)
    private let atomicLeadsAsSoleVoter = Atomic<Bool>(false)
    private let atomicLearner = Atomic<Bool>(false)
    private let atomicLearnersServe = Atomic<Bool>(false)
    private let atomicStoreFailed = Atomic<Bool>(false)
    private let lockedMembership = Mutex(Membership(voters: []))
    private let sharedLeases: SharedLeases

    init(_ sharedLeases: SharedLeases) { self.sharedLeases = sharedLeases }

    package internal(set) var term: Term {
        get { Term(atomicTerm.load(ordering: .relaxed)) }
        set { atomicTerm.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// The leader's member id; nil if none is known.
    package internal(set) var leader: MemberID? {
        get {
            let id = atomicLeader.load(ordering: .acquiring)
            return id == 0 ? nil : MemberID(id)
        }
        set {
            // Count before storing, so that a thread that later finds no leader can tell that there has been one.
            let id = newValue?.rawValue ?? 0
            if id != 0 { atomicLeaderCount.wrappingAdd(1, ordering: .releasing) }
            atomicLeader.store(id, ordering: .releasing)
        }
    }

    /// When the last leader was lost, or zero if there was none yet; must be set before `leader` becomes nil.
    package internal(set) var leaderLostAt: Tick {
        get { Tick(milliseconds: atomicLeaderLost.load(ordering: .relaxed)) }
        set { atomicLeaderLost.store(newValue.milliseconds, ordering: .relaxed) }
    }

    /// A number that identifies the current period without a leader; nil while there is a leader.
    package var leaderlessPeriod: Int? {
        let leaderCount = atomicLeaderCount.load(ordering: .acquiring)
        return leader == nil ? leaderCount : nil
    }

    /// Whether no leader was known since the process began.
    package var hasNeverHadLeader: Bool { leaderlessPeriod == 0 }

    /// The ID of the log's last entry, possibly slightly out of date.
    ///
    /// Term and index are read separately, so they may belong to different entries. At worst, a connection between two
    /// members is then refused once and retried.
    package var last: EntryID {
        EntryID(
            term: Term(atomicLastTerm.load(ordering: .relaxed)),
            index: LogIndex(atomicLastIndex.load(ordering: .relaxed)))
    }

    func note(last: EntryID) {
        atomicLastTerm.store(last.term.rawValue, ordering: .relaxed)
        atomicLastIndex.store(last.index.rawValue, ordering: .relaxed)
    }

    /// The last index known to be committed; `Publisher` also updates it, before it publishes a state.
    package internal(set) var committed: LogIndex {
        get { LogIndex(atomicCommitted.load(ordering: .relaxed)) }
        set { atomicCommitted.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// Whether this leader is the sole voter, so that reads are linearizable without a read index (Rules.md G7).
    ///
    /// No other member can acknowledge a write, and this member publishes its writes before acknowledging them.
    package internal(set) var leadsAsSoleVoter: Bool {
        get { atomicLeadsAsSoleVoter.load(ordering: .acquiring) }
        set {
            atomicLeadsAsSoleVoter.store(newValue, ordering: .releasing)
            if !newValue { sharedLeases.clear() }
        }
    }

    /// The configuration that Raft uses: the newest in the log, committed or not.
    package var membership: Membership { lockedMembership.withLock { $0 } }

    func note(_ membership: Membership, of member: MemberID) {
        lockedMembership.withLock { $0 = membership }
        isLearner = membership.learners.contains(member)
    }

    package internal(set) var isLearner: Bool {
        get { atomicLearner.load(ordering: .relaxed) }
        set { atomicLearner.store(newValue, ordering: .relaxed) }
    }

    /// Whether learners serve clients like followers; true where the leader assigns the votes (`VotingPolicy`).
    ///
    /// A learner opens its client ports once it has caught up, and the leader's quorum confirms its reads and writes.
    package internal(set) var learnersServe: Bool {
        get { atomicLearnersServe.load(ordering: .relaxed) }
        set { atomicLearnersServe.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member refuses client requests, as etcd's learners do.
    package var refusesAsLearner: Bool { isLearner && !learnersServe }

    /// Whether the store has failed; the member no longer takes part in the cluster, and the process is about to exit.
    package var hasFailed: Bool { atomicStoreFailed.load(ordering: .acquiring) }

    /// Records that this member's store has failed, which also ends its leadership.
    func noteFailure(of member: MemberID, now: Tick) {
        leadsAsSoleVoter = false
        if leader == member {
            leaderLostAt = now
            leader = nil
        }
        atomicStoreFailed.store(true, ordering: .releasing)
    }
}
