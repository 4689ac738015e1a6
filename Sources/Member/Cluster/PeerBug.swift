// PeerBug.swift: planted bugs in what a member concludes from its peers.
// Belongs here: their names. Never here: their implementations, which are at the code that they break.
// Only operator errors trigger these bugs. No simulation scenario makes such errors, so PeerAccidentTests.swift does.

#if SIMULATION
    enum PeerBug: String, CaseIterable, Sendable {
        /// A re-bootstrapped single-node cluster ignores connections from members of its former, larger cluster.
        case supersessionIgnored
        /// A connection from a member of another incarnation stops a member even in a cluster of several members.
        case strayStopsCluster
        /// A clone of a member is admitted, and is sent messages at the URL that it advertises.
        case cloneAdmitted
        /// The leader does not notice that a member's log went backwards.
        case lostEntriesUnnoticed
        /// A member is told of its lost entries, but still votes for candidates that lack them.
        case lostEntriesVote
        /// A database that differs from the leader's is replaced, although it has committed writes of its own.
        case otherHistoryOverwritten
        /// A leader advances the history stamp of a member that acknowledges nothing.
        case absentMemberStamped
        /// A migration from etcd continues with converted data that lacks entries which etcd has committed since.
        case outdatedPagesAccepted

        /// The bug planted in the current test's worlds; task-local, so other tests in the process are unaffected.
        @TaskLocal static var planted: PeerBug?

        var isPlanted: Bool { Self.planted == self }
    }
#endif
